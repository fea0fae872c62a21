// SPDX-License-Identifier: MIT
import type { ComponentChildren } from "preact";
import { useContext, useState } from "preact/hooks";
import { bytes, capitalize, count, duration, rate } from "./format";
import { ClusterContext, displayNames, mayVisit, nameOf, type Cluster, type Id } from "./model";
import type * as v1 from "./v1";

export function Card(props: { title: string; badge?: string; aside?: ComponentChildren; children: ComponentChildren }) {
  return (
    <section class="card" aria-label={props.title}>
      <header class="row">
        <h2>
          {props.title} {props.badge && <Badge state={props.badge} />}
        </h2>
        {props.aside}
      </header>
      {props.children}
    </section>
  );
}

const TONES = Object.entries({
  good: `healthy up connected leader active available replicating served running passed rebuilds unaffected
    succeeded done ready intact`,
  warn: `degraded warning maintenance draining resyncing removing adding joining paused waiting pending queued
    cancelling migrating initializing failover failback pairing moving opening fencing drained candidate aborting
    aborted skipped suspended sidelined demoted plaintext stays-degraded without-redundancy held stopped
    disconnected manual worn bad-sectors incomplete check-data`,
  bad: `failed down error critical denied evicted blocked unreachable stalled conflict late no-quorum cut-off
    full pool-full damaged spare-too-small data-unavailable refused failing data-at-risk mdm-down`,
  info: "drill in-progress current new not-added",
}).map(([tone, states]) => ({ tone, states: states.split(/\s+/) }));

/** Without a leader nobody knows whether these still hold. */
const PERISHABLE = "healthy up connected leader active available replicating served running".split(" ");

export function Badge({ state }: { state: string }) {
  const cluster = useContext(ClusterContext) as Cluster | undefined;
  if (cluster?.outage && PERISHABLE.includes(state)) return <span class="badge">Was {state}</span>;
  const tone = TONES.find(({ states }) => states.includes(state.toLowerCase().replaceAll(" ", "-")))?.tone ?? "";
  return <span class={`badge ${tone}`}>{capitalize(state)}</span>;
}

/** A pool gives its alert thresholds. Devices have none, and are coloured at fixed levels. */
export function Usage({ used, total, high, critical }: Record<string, number | null | undefined>) {
  const percent = total ? (100 * (used ?? 0)) / total : 0;
  const tone = percent >= (critical ?? 90) ? "bad" : percent >= (high ?? 80) ? "warn" : "";
  return <progress class={tone} value={percent} max={100} aria-label="Used capacity" />;
}

/** A message of the cluster, which puts commands in backticks. */
export const Message = ({ text }: { text: string }) => (
  <>
    {capitalize(text)
      .split("`")
      .map((part, index) => (index % 2 ? <code key={index}>{part}</code> : displayNames(part)))}
  </>
);

export function Alert({ message }: { message?: string | null }) {
  return message ? (
    <p class="notice bad" role="alert">
      <Message text={message} />
    </p>
  ) : null;
}

export type Page =
  | "servers"
  | "topology"
  | "devices"
  | "pools"
  | "volumes"
  | "clients"
  | "tenants"
  | "replication"
  | "drills"
  | "operations"
  | "what-if";

export function Link({ to, id, name }: { to: Page; id: Id | null; name?: string }) {
  const cluster = useContext(ClusterContext);
  const text = name ?? nameOf(cluster, id);
  return text && mayVisit(cluster, to) ? <a href={`#${to}/${id ?? ""}`}>{text}</a> : <>{text || "–"}</>;
}

export function Links({ to, ids, most = 8 }: { to: Page; ids: Id[]; most?: number }) {
  return (
    <span>
      {ids.slice(0, most).map((id, index) => [index ? ", " : "", <Link key={id} to={to} id={id} />])}
      {ids.length > most && ` and ${count(ids.length - most)} more`}
      {!ids.length && "–"}
    </span>
  );
}

const PLURALS: Partial<Record<Page, string>> = { replication: "groups", "what-if": "scenarios" };

export const Back = ({ to }: { to: Page }) => (
  <a class="back" href={`#${to}`}>
    ← All {PLURALS[to] ?? to}
  </a>
);

/** Leaves out the facts that are false, null or undefined. */
export function Facts({ of, wide }: { of: Record<string, ComponentChildren>; wide?: boolean }) {
  return (
    <dl class={wide ? "long" : undefined}>
      {Object.entries(of)
        .filter(([, value]) => value !== false && value !== undefined && value !== null)
        .map(([label, value]) => (
          <div key={label}>
            <dt class="muted">{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

export function Item(props: { title: ComponentChildren; aside?: ComponentChildren; children?: ComponentChildren }) {
  return (
    <div class="item">
      <div class="row">
        <strong>{props.title}</strong>
        {props.aside}
      </div>
      {props.children}
    </div>
  );
}

export function Copyable({ label, text }: { label: string; text: string }) {
  const [copied, setCopied] = useState(false);
  return (
    <div class="field">
      <textarea readOnly rows={4} aria-label={label} value={text} onFocus={(event) => event.currentTarget.select()} />
      <span class="actions">
        <button onClick={() => void navigator.clipboard.writeText(text).then(() => setCopied(true))}>
          {copied ? "Copied" : "Copy"}
        </button>
      </span>
    </div>
  );
}

export const remaining = (left: Pick<v1.Work, "left_bytes" | "bytes_per_s" | "seconds_left">) =>
  `${bytes(left.left_bytes ?? 0)} left at ${rate(left.bytes_per_s)}` +
  (left.seconds_left ? `, about ${duration(left.seconds_left)}` : "");
