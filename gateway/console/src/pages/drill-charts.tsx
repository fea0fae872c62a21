// SPDX-License-Identifier: MIT
// The time series of one drill, or of two. Time counts from the fault.
import { Chart, type Mark, type Timeline } from "../chart";
import { isRunning, phaseOf, PHASES, type DrillReport } from "../drills";
import { compact, count, micros, millis, rate } from "../format";
import type * as v1 from "../v1";
import { describePolicy } from "./policies";

type Figure = (sample: v1.DrillSample, drill: DrillReport) => number | null;

const CHARTS: [title: string, figure: Figure, format: (value: number) => string][] = [
  ["Application IOPS", (sample) => sample.iops, compact],
  ["Application p99 latency", (sample) => sample.p99_us, micros],
  ["Degraded PGs", (sample) => sample.degraded_pgs, count],
  ["Copy rate", (sample, drill) => (sample.copied_bytes * 1000) / drill.sample_ms, rate],
];

/** Until the fault begins, time counts from now. */
const faultMs = (drill: DrillReport) => phaseOf(drill, "failover")?.begin_ms ?? drill.elapsed_ms;

/** Such as "−0:05" or "1:02:30". */
function offset(seconds: number) {
  const whole = Math.abs(Math.round(seconds));
  const parts = [Math.floor(whole / 3600), Math.floor(whole / 60) % 60, whole % 60].slice(whole < 3600 ? 1 : 0);
  return (seconds <= -0.5 ? "−" : "") + parts.map((part, at) => String(part).padStart(at ? 2 : 1, "0")).join(":");
}

export const sinceFault = (drill: DrillReport, atMs: number) => offset((atMs - faultMs(drill)) / 1000);

/** A pool's first entry is its policy at the start. */
export const policyChanges = ({ policies }: DrillReport) =>
  policies.filter((entry, index) => policies.findIndex(({ pool_id }) => pool_id === entry.pool_id) < index);

function marksOf(drill: DrillReport, prefix: string): Mark[] {
  const mark = (atMs: number, text: string, severe?: boolean) => ({
    key: `${drill.id}/${atMs}/${text}`,
    time: (atMs - faultMs(drill)) / 1000,
    when: sinceFault(drill, atMs),
    text: prefix + text,
    severe,
  });
  return [
    ...drill.phases.slice(1).map(({ phase, begin_ms }) => mark(begin_ms, PHASES[phase][0], phase === "failover")),
    ...policyChanges(drill).map((each) =>
      mark(each.at_ms, `Policy of ${each.pool_name}: ${describePolicy(each.rebuild)}`),
    ),
  ];
}

/** By the end of their interval, in whole seconds, so that two drills share their times. */
const samplesOf = (drill: DrillReport) =>
  new Map(drill.samples.map((each, at) => [Math.round(((at + 1) * drill.sample_ms - faultMs(drill)) / 1000), each]));

export function DrillCharts({ drills }: { drills: DrillReport[] }) {
  const samples = drills.map(samplesOf);
  const times = [...new Set(samples.flatMap((each) => [...each.keys()]))].sort((a, b) => a - b);
  const label = (drill: DrillReport) => `Drill ${drill.id}`;
  const from = -Math.max(...drills.map(faultMs)) / 1000;
  const timeline: Timeline = {
    times,
    from,
    to: Math.max(times.at(-1) ?? 0, from + 10),
    marks: drills.flatMap((drill) => marksOf(drill, drills.length > 1 ? `${label(drill)}: ` : "")),
    current: drills.length === 1 && drills.every(isRunning),
    tick: offset,
    describe: (time) => `${offset(time)} from the fault`,
  };
  if (!times.length) return null;
  return (
    <>
      <div class="grid charts" key={drills.map(label).join()}>
        {CHARTS.map(([title, figure, format]) => {
          const values = (drill: DrillReport, index: number) =>
            times.map((time) => samples[index]?.get(time)).map((sample) => sample && figure(sample, drill));
          const series = Object.fromEntries(drills.map((drill, index) => [label(drill), values(drill, index)]));
          return <Chart key={title} {...{ title, timeline, series, format }} />;
        })}
      </div>
      <p class="muted">
        Time counts from the fault, the red line. The other lines mark phases and policy changes. A point covers{" "}
        {[...new Set(drills.map((drill) => millis(drill.sample_ms)))].join(" or ")}.
      </p>
    </>
  );
}
