// SPDX-License-Identifier: MIT
// The charts of the gateway's history.
import { useContext, useState } from "preact/hooks";
import { get, usePoll } from "./api";
import { Chart, MarkList, type Timeline } from "./chart";
import { bytes, compact, dateTime, micros, plural, rate } from "./format";
import { useMarks } from "./marks";
import { ClusterContext, type Id } from "./model";
import type * as v1 from "./v1";
import { Card } from "./widgets";

const GAP_STEPS = 3;
const SPANS = Object.entries({ "10 min": 600, "1 h": 3600, "24 h": 86400, "7 d": 7 * 86400, "30 d": 30 * 86400 });

type Figure = Exclude<keyof v1.HistoryPoint, "age_seconds">;

/** A figure is null if it is unknown, or a latency without I/O. */
type Row = Partial<v1.HistoryPoint>;

interface History extends v1.History {
  end: number;
}

function clock(time: number, span: number) {
  const date = new Date(time * 1000);
  if (span > 2 * 86400) return date.toLocaleDateString("en-GB", { day: "numeric", month: "short" });
  return date.toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit" });
}

const age = (row?: Row) => row?.age_seconds ?? 0;

/** Inserts a gap where the gateway has no samples. */
const withGaps = ({ step_seconds: step, items: rows }: History): Row[] =>
  rows.flatMap((row, index) =>
    index && age(rows[index - 1]) - age(row) > GAP_STEPS * step ? [{ age_seconds: age(row) + step }, row] : [row],
  );

const readWrite = (figure: "iops" | "bytes_per_s" | "mean_latency_us" | "p99_latency_us") =>
  ({ Read: `read_${figure}`, Write: `write_${figure}` }) as const;

/** Of a pool, a volume, or the system. A volume has only its I/O of the last hour. */
export function Charts({ pool, volume }: { pool?: Id; volume?: Id }) {
  const [span, setSpan] = useState(600);
  const { data } = usePoll<History>(`${volume ?? pool}/${span}`, span > 3600 ? 30_000 : 2500, async () => ({
    ...(await get<v1.History>("system/history", { pool_id: pool, volume_id: volume, seconds: span })),
    end: Date.now() / 1000,
  }));
  const history = data ?? { step_seconds: 0, end: Date.now() / 1000, items: [] };
  const marks = useMarks(useContext(ClusterContext), pool, span);
  const rows = withGaps(history);
  const timeline: Timeline = {
    times: rows.map((row) => history.end - age(row)),
    from: history.end - span,
    to: history.end,
    marks,
    current: age(rows.at(-1)) <= GAP_STEPS * history.step_seconds,
    tick: (time) => clock(time, span),
    describe: (time) => dateTime(time * 1000),
  };
  const chart = (title: string, columns: Record<string, Figure>, format: (value: number) => string) => {
    const values = (name: Figure) => rows.map((row) => row[name] ?? null);
    const series = Object.fromEntries(Object.entries(columns).map(([label, name]) => [label, values(name)]));
    return <Chart {...{ title, timeline, series, format }} />;
  };
  const ofPool = (
    <>
      {chart("Degraded data", { Degraded: "degraded_bytes", Unavailable: "unavailable_bytes" }, bytes)}
      {chart(
        "Copy rate",
        { Rebuild: "rebuild_bytes_per_s", Rebalance: "rebalance_bytes_per_s", Migration: "migration_bytes_per_s" },
        rate,
      )}
      {chart("Capacity", { Taken: "taken_bytes", Usable: "usable_bytes" }, bytes)}
      <Card title="Marked events" aside={<small class="muted">{plural(marks.length, "event")} in this period</small>}>
        {!marks.length && <p class="muted">Failures, drills, policy changes and data movement are marked.</p>}
        {marks.length > 0 && (
          <div class="log" role="log" aria-label="Marked events, newest first" aria-live="off" tabIndex={0}>
            <MarkList marks={[...marks].reverse()} />
          </div>
        )}
      </Card>
    </>
  );
  return (
    <>
      <header class="row">
        <h2>{volume ? "Recent I/O" : "History"}</h2>
        <span class="actions" role="group" aria-label="Period">
          {SPANS.slice(0, volume ? 2 : undefined).map(([label, seconds]) => (
            <button key={label} aria-pressed={seconds === span} onClick={() => setSpan(seconds)}>
              {label}
            </button>
          ))}
        </span>
      </header>
      <div class="grid charts">
        {chart("IOPS", readWrite("iops"), compact)}
        {chart("Bandwidth", readWrite("bytes_per_s"), rate)}
        {chart("Mean latency", readWrite("mean_latency_us"), micros)}
        {chart("p99 latency", readWrite("p99_latency_us"), micros)}
        {!volume && ofPool}
      </div>
    </>
  );
}
