// SPDX-License-Identifier: MIT
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { read, usePoll } from "./api";
import { bytes, compact, dateTime, micros, rate } from "./format";
import { Card } from "./widgets";

const HEIGHT = 150;
const GAP_STEPS = 3;
const SPANS = Object.entries({ "10 min": 600, "1 h": 3600, "24 h": 86400, "7 d": 7 * 86400, "30 d": 30 * 86400 });
// These have enough contrast in both themes.
const COLORS = ["#3b82f6", "#e0811a"];
const AXIS = { stroke: "#7b8698", font: "11px system-ui, sans-serif", ticks: { show: false } };
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);

interface History {
  step: number;
  span: number;
  end: number;
  columns: string[];
  /** The first column is the age in seconds. Null: unknown, or a latency without I/O. */
  rows: (number | null)[][];
}

interface Props {
  title: string;
  history?: History;
  /** Columns by label. */
  series: Record<string, string>;
  format: (value: number) => string;
}

function clock(time: number, span: number) {
  const date = new Date(time * 1000);
  if (span > 2 * 86400) return date.toLocaleDateString("en-GB", { day: "numeric", month: "short" });
  return date.toLocaleTimeString("en-GB", { hour: "2-digit", minute: "2-digit" });
}

function lonePoints({ data }: uPlot, series: number) {
  const values = Array.from<number | null | undefined>(data[series] ?? []);
  const has = (index: number) => typeof values[index] === "number";
  return values.flatMap((_, index) => (has(index) && !has(index - 1) && !has(index + 1) ? [index] : []));
}

function options({ series, format }: Props, onCursor: (index?: number) => void): uPlot.Options {
  const binary = format === rate || format === bytes;
  return {
    width: 0,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? undefined)] },
    scales: {
      y: { range: (_plot, _min, max) => [0, Math.max((max ?? 0) * 1.15, 4)] },
    },
    axes: [
      {
        ...AXIS,
        size: 26,
        space: 70,
        grid: { show: false },
        values: ({ scales: { x } }, ticks) => ticks.map((tick) => clock(tick, (x?.max ?? 0) - (x?.min ?? 0))),
      },
      {
        ...AXIS,
        size: binary ? 74 : 54,
        grid: { stroke: "#7b869830", width: 1 },
        values: (_plot, ticks) => ticks.map(format),
        ...(binary && { incrs: POWERS_OF_TWO }),
      },
    ],
    series: [
      {},
      ...Object.keys(series).map((_, index) => ({
        stroke: COLORS[index],
        fill: `${COLORS[index]}18`,
        width: 1.5,
        // A lone value between gaps has no line.
        points: { show: false, size: 4, filter: lonePoints },
      })),
    ],
  };
}

/** Times first, then one list for each column. Inserts a gap where the gateway has no samples. */
function lines({ step, end, columns, rows }: History, wanted: string[]) {
  const age = (row?: (number | null)[]) => row?.[0] ?? 0;
  const spaced = rows.flatMap((row, index) =>
    index && age(rows[index - 1]) - age(row) > GAP_STEPS * step ? [[age(row) + step], row] : [row],
  );
  const values = wanted.map((name) => spaced.map((row) => row[columns.indexOf(name)] ?? null));
  return [spaced.map((row) => end - age(row)), ...values] as [number[], ...(number | null)[][]];
}

function Chart(props: Props) {
  const { title, history, series, format } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const [cursor, setCursor] = useState<number>();
  const data = useMemo(() => history && lines(history, Object.values(series)), [history]);
  useEffect(() => {
    const element = box.current!;
    const chart = (plot.current = new uPlot(options(props, setCursor), undefined, element));
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => {
    if (!history || !data) return;
    plot.current?.setData(data, false);
    plot.current?.setScale("x", { min: history.end - history.span, max: history.end });
  }, [data]);
  const time = data?.[0].at(cursor ?? -1) ?? 0;
  const fresh = cursor !== undefined || (history && history.end - time <= GAP_STEPS * history.step);
  const shown = (index: number) => {
    const value = data?.[index + 1]?.at(cursor ?? -1);
    return fresh && typeof value === "number" ? format(value) : "–";
  };
  return (
    <Card title={title} aside={cursor !== undefined && <small class="muted">{dateTime(time * 1000)}</small>}>
      <div class="legend">
        {Object.keys(series).map((label, index) => (
          <span key={label}>
            <i style={{ background: COLORS[index] }} />
            {label} <strong>{shown(index)}</strong>
          </span>
        ))}
      </div>
      <div class="plot" ref={box} aria-hidden />
    </Card>
  );
}

const readWrite = (column: string) => ({ Read: `read${column}`, Write: `write${column}` });

/** Of a pool, or of the system. */
export function Charts({ pool = 0 }: { pool?: number }) {
  const [span, setSpan] = useState(600);
  const { data: history } = usePoll<History>(`${pool}/${span}`, span > 3600 ? 30_000 : 2500, async () => ({
    ...(await read<History>("/ashlar/history", { pool, seconds: span })),
    span,
    end: Date.now() / 1000,
  }));
  return (
    <>
      <header class="row">
        <h2>History</h2>
        <span class="actions" role="group" aria-label="Period">
          {SPANS.map(([label, seconds]) => (
            <button key={label} aria-pressed={seconds === span} onClick={() => setSpan(seconds)}>
              {label}
            </button>
          ))}
        </span>
      </header>
      <div class="grid charts">
        <Chart title="IOPS" history={history} series={readWrite("Iops")} format={compact} />
        <Chart title="Bandwidth" history={history} series={readWrite("Bytes")} format={rate} />
        <Chart title="Capacity" history={history} series={{ Taken: "taken", Usable: "usable" }} format={bytes} />
        <Chart title="Mean latency" history={history} series={readWrite("MeanUs")} format={micros} />
        <Chart title="p99 latency" history={history} series={readWrite("P99Us")} format={micros} />
        <Chart
          title="Copy rate"
          history={history}
          series={{ Rebuild: "rebuild", Rebalance: "rebalance" }}
          format={rate}
        />
      </div>
    </>
  );
}
