// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { bytes, capitalize, count, duration, rate } from "./format";
import type { Work } from "./model";

export function Card(props: { title: string; aside?: ComponentChildren; children: ComponentChildren }) {
  return (
    <section class="card" aria-label={props.title}>
      <header class="row">
        <h2>{props.title}</h2>
        {props.aside}
      </header>
      {props.children}
    </section>
  );
}

const TONES = {
  good: ["healthy", "up", "connected", "leader", "active"],
  warn: ["degraded", "warning", "maintenance", "draining", "resyncing", "removing", "adding", "joining", "paused"],
  bad: ["failed", "down", "error", "critical", "denied"],
};

export function Badge({ state }: { state: string }) {
  const tone = Object.entries(TONES).find(([, states]) => states.includes(state))?.[0] ?? "";
  return <span class={`badge ${tone}`}>{capitalize(state)}</span>;
}

export function Usage({ used, total }: { used: number; total: number }) {
  const share = total ? used / total : 0;
  return (
    <progress class={share >= 0.9 ? "bad" : share >= 0.8 ? "warn" : ""} value={share} aria-label="Used capacity" />
  );
}

export function Alert({ message }: { message?: string }) {
  return message ? (
    <p class="notice bad" role="alert">
      {message}
    </p>
  ) : null;
}

export function DataMovement(props: { work: Work[] }) {
  // A rebalance that only reassigns primaries moves no data.
  const work = props.work.filter((job) => job.pgsLeft || job.pgsWaiting);
  return (
    <Card title="Data movement">
      {!work.length && <p class="muted">No rebuild or rebalance is running.</p>}
      {work.map((job) => (
        <div class="item" key={job.kind + job.subject}>
          <div class="row">
            <strong>
              {capitalize(job.kind)} of {job.subject}
            </strong>
            <span>
              {count(job.pgsDone)} of {count(job.pgsDone + job.pgsLeft)} PGs
            </span>
          </div>
          <progress value={job.pgsDone} max={job.pgsDone + job.pgsLeft || 1} aria-label="Progress" />
          <span class="muted">
            {bytes(job.bytesLeft)} left at {rate(job.bytesPerSecond)}
            {job.secondsLeft > 0 && `, about ${duration(job.secondsLeft)}`}
            {job.pgsWaiting > 0 && `; ${count(job.pgsWaiting)} PGs waiting`}
          </span>
        </div>
      ))}
    </Card>
  );
}
