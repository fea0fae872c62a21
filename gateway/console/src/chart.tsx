// SPDX-License-Identifier: MIT
// A line chart over time, with marks.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { bytes, rate } from "./format";
import { Card } from "./widgets";

const HEIGHT = 150;
const MARK_REACH_PX = 6;
const MARKS_SHOWN = 3;
// These have enough contrast in both themes.
const COLORS = ["#3b82f6", "#e0811a", "#14a394"];
const AXIS = { stroke: "#7b8698", font: "11px system-ui, sans-serif", ticks: { show: false } };
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);

export interface Mark {
  key: string | number;
  time: number;
  when: string;
  text: ComponentChildren;
  severe?: boolean;
}

/** Null is a gap. Undefined only means that another series has a value at that time. */
export type Values = (number | null | undefined)[];

export interface Timeline {
  /** In seconds, ascending. */
  times: number[];
  from: number;
  to: number;
  marks: Mark[];
  /** Whether the last values are those of the present. */
  current: boolean;
  tick: (time: number) => string;
  describe: (time: number) => string;
}

interface Props {
  title: string;
  timeline: Timeline;
  /** By label. The labels must not change. */
  series: Record<string, Values>;
  format: (value: number) => string;
}

const colorOf = (severe?: boolean) => (severe ? "#e04848" : "#8b6fe0");

const isFlat = ({ data }: uPlot) => data.slice(1).every((values) => !Array.from<unknown>(values).some(Boolean));

function lonePoints({ data }: uPlot, series: number) {
  const values = Array.from<number | null | undefined>(data[series] ?? []);
  const isGap = (index: number) => index < 0 || index >= values.length || values[index] === null;
  return values.flatMap((value, at) => (typeof value === "number" && isGap(at - 1) && isGap(at + 1) ? [at] : []));
}

/** A dashed line with a flag for each mark. Severe ones are drawn last, so that others cannot hide them. */
function drawMarks(plot: uPlot, marks: Mark[]) {
  const { ctx, bbox } = plot;
  const size = 4 * devicePixelRatio;
  const columns = new Map<number, boolean>();
  for (const { time, severe } of marks) {
    const x = Math.min(Math.round(plot.valToPos(time, "x", true)), bbox.left + bbox.width);
    if (x >= bbox.left) columns.set(x, !!columns.get(x) || !!severe);
  }
  ctx.save();
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([size / 2, size]);
  for (const [x, severe] of [...columns].sort((a, b) => Number(a[1]) - Number(b[1]))) {
    ctx.strokeStyle = ctx.fillStyle = colorOf(severe);
    ctx.stroke(new Path2D(`M${x} ${bbox.top} v${bbox.height}`));
    ctx.fill(new Path2D(`M${x} ${bbox.top} l${-size} ${-1.5 * size} h${2 * size} z`));
  }
  ctx.restore();
}

interface Cursor {
  index: number;
  marks: Mark[];
}

function cursorOf(plot: uPlot, marks: Mark[]): Cursor | undefined {
  const { idx: index, left = -1 } = plot.cursor;
  if (typeof index !== "number" || left < 0) return undefined;
  return { index, marks: marks.filter(({ time }) => Math.abs(plot.valToPos(time, "x") - left) <= MARK_REACH_PX) };
}

export const MarkList = ({ marks }: { marks: Mark[] }) => (
  <ul class="marks">
    {marks.map(({ key, when, text, severe }) => (
      <li key={key}>
        <i style={{ background: colorOf(severe) }} />
        <span class="muted">{when}</span> {text}
      </li>
    ))}
  </ul>
);

function options(props: () => Props, onCursor: (cursor?: Cursor) => void): uPlot.Options {
  const { series, format } = props();
  const binary = format === rate || format === bytes;
  return {
    width: 0,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: {
      setCursor: [(plot) => onCursor(cursorOf(plot, props().timeline.marks))],
      draw: [(plot) => drawMarks(plot, props().timeline.marks)],
    },
    scales: {
      y: { range: (_plot, _min, max) => [0, Math.max((max ?? 0) * 1.15, 4)] },
    },
    axes: [
      {
        ...AXIS,
        size: 26,
        space: 70,
        grid: { show: false },
        values: (_plot, ticks) => ticks.map(props().timeline.tick),
      },
      {
        ...AXIS,
        size: binary ? 74 : 54,
        grid: { stroke: "#7b869830", width: 1 },
        // Without a value above zero, the scale is arbitrary.
        values: (plot, ticks) => ticks.map((tick) => (tick && isFlat(plot) ? "" : format(tick))),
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

export function Chart(props: Props) {
  const { title, timeline, series, format } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const latest = useRef(props);
  const [cursor, setCursor] = useState<Cursor>();
  latest.current = props;
  useEffect(() => {
    const element = box.current!;
    const settings = options(() => latest.current, setCursor);
    const chart = (plot.current = new uPlot(settings, undefined, element));
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => {
    plot.current?.setData([timeline.times, ...Object.values(series)], false);
    plot.current?.setScale("x", { min: timeline.from, max: timeline.to });
  }, [timeline.from, timeline.to, timeline.times.length, timeline.marks.at(-1)?.key]);
  const shown = (values: Values) => {
    const value = values.at(cursor?.index ?? -1);
    if (!cursor && !timeline.current) return "";
    return typeof value === "number" ? format(value) : "–";
  };
  const pointed = cursor && timeline.times[cursor.index];
  return (
    <Card title={title} aside={pointed !== undefined && <small class="muted">{timeline.describe(pointed)}</small>}>
      <div class="legend">
        {Object.entries(series).map(([label, values], index) => (
          <span key={label}>
            <i style={{ background: COLORS[index] }} />
            {label} <strong>{shown(values)}</strong>
          </span>
        ))}
      </div>
      <div class="plot" ref={box} aria-hidden />
      {!!cursor?.marks.length && (
        <div class="tip" role="tooltip">
          <MarkList marks={cursor.marks.slice(0, MARKS_SHOWN)} />
          {cursor.marks.length > MARKS_SHOWN && `and ${cursor.marks.length - MARKS_SHOWN} more`}
        </div>
      )}
    </Card>
  );
}
