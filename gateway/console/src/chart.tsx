// SPDX-License-Identifier: MIT
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { rate } from "./format";
import type { Sample } from "./model";
import { Card } from "./widgets";

const HEIGHT = 170;
const MIN_SPAN_S = 60;
const GAP_S = 5;
// These have enough contrast in both themes.
const COLORS = ["#3b82f6", "#e0811a"];
const AXIS = { stroke: "#7b8698", font: "11px system-ui, sans-serif", ticks: { show: false } };
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);

interface Props {
  title: string;
  history: Sample[];
  series: Record<string, (sample: Sample) => number>;
  format: (value: number) => string;
}

const clock = (time: number) => new Date(time * 1000).toLocaleTimeString("en-GB");

function options({ series, format }: Props, onCursor: (index?: number) => void): uPlot.Options {
  return {
    width: 0,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? undefined)] },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const last = times[times.length - 1] ?? 0;
          return [Math.min(times[0] ?? 0, last - MIN_SPAN_S), last];
        },
      },
      y: { range: (_plot, _min, max) => [0, Math.max(max * 1.15, 4)] },
    },
    axes: [
      { ...AXIS, size: 26, space: 75, grid: { show: false }, values: (_plot, ticks) => ticks.map(clock) },
      {
        ...AXIS,
        size: format === rate ? 70 : 54,
        grid: { stroke: "#7b869830", width: 1 },
        values: (_plot, ticks) => ticks.map(format),
        ...(format === rate && { incrs: POWERS_OF_TWO }),
      },
    ],
    series: [
      {},
      ...Object.keys(series).map((_, index) => ({
        stroke: COLORS[index],
        fill: `${COLORS[index]}18`,
        width: 1.5,
        points: { show: false },
      })),
    ],
  };
}

export function Chart(props: Props) {
  const { title, history, series, format } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const [cursor, setCursor] = useState<number>();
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
    const afterGap = (sample: Sample, index: number) => sample.time - (history[index - 1] ?? sample).time > GAP_S;
    const lines = Object.values(series).map((value) =>
      history.map((sample, index) => (afterGap(sample, index) ? null : value(sample))),
    );
    plot.current?.setData([history.map((sample) => sample.time), ...lines]);
  }, [history]);
  const shown = history.at(cursor ?? -1);
  return (
    <Card title={title}>
      <div class="legend">
        {Object.entries(series).map(([label, value], index) => (
          <span key={label}>
            <i style={{ background: COLORS[index] }} />
            {label} <strong>{shown ? format(value(shown)) : "–"}</strong>
          </span>
        ))}
      </div>
      <div class="plot" ref={box} aria-hidden />
    </Card>
  );
}
