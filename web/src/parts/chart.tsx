// One chart over time. A gap in the data is a gap in the line, and an entry of the timeline is an upright line.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { clock, day, moment } from "../format";
import type { Entry } from "./timeline";

const HEIGHT = 140;
const SNAP_PX = 4; // two weeks have several points to a pixel, and the pointer takes the highest nearby
const DAY_S = 86_400;
const DENSE_POINTS = 1000; // more get a thin line, which is also several times as quick to draw

// A canvas can't use the styles' variables. These colours suit both themes.
const AXIS = {
  stroke: "#857d6e",
  font: "11px Inter, system-ui",
  ticks: { show: false },
  grid: { stroke: "#857d6e26", width: 1 },
};
const MARKS = { info: "#5b94d6", warning: "#d9951a", critical: "#d9533f" }; // the last is drawn on top

export type Values = (number | null)[];

/** What a chart shows. `second` names its second line, if it has one. */
export interface Kind {
  title: string;
  colour: string;
  format: (value: number) => string;
  topMin: number;
  ticks?: number[];
  second?: { name: string; colour: string };
}

interface ChartProps {
  kind: Kind;
  /** Unix seconds. */
  times: number[];
  lines: Values[];
  marks: Entry[];
  /** The address to which a click on this point leads. */
  linkAt?: (index: number) => string;
}

/** The indexes of samples without a neighbour. They get a dot, since they make no line. */
function loneSamples({ data }: uPlot, line: number) {
  const values = data[line] ?? [];
  return [...values.keys()].filter((at) => values[at] != null && values[at - 1] == null && values[at + 1] == null);
}

/** The highest point near the pointer. The second line has the last word, as failures matter more than requests. */
function highestNear(plot: uPlot, left: number): number {
  const [from, to] = [plot.posToIdx(left - SNAP_PX), plot.posToIdx(left + SNAP_PX)];
  let best = plot.posToIdx(left);
  for (const values of plot.data.slice(1))
    for (let at = from; at <= to; at++) if ((values[at] ?? 0) > (values[best] ?? 0)) best = at;
  return best;
}

function drawMarks(plot: uPlot, marks: Entry[]) {
  const { left, top, width, height } = plot.bbox;
  for (const [level, colour] of Object.entries(MARKS)) {
    plot.ctx.fillStyle = colour;
    for (const { time } of marks.filter((mark) => mark.level === level)) {
      const x = Math.min(plot.valToPos(time / 1000, "x", true), left + width);
      if (x < left) continue;
      plot.ctx.fillRect(x, top, devicePixelRatio, height);
      plot.ctx.fillRect(x - 2 * devicePixelRatio, top, 5 * devicePixelRatio, 5 * devicePixelRatio);
    }
  }
}

type Look = Omit<uPlot.Options, "width" | "height">;

function optionsOf({ colour, second, topMin, ticks, format }: Kind, points: number): Look {
  const width = points > DENSE_POINTS ? 1 : 2;
  const line = (stroke: string) => ({ stroke, width, points: { show: false, filter: loneSamples, fill: stroke } });
  return {
    padding: [12, 14, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, dataIdx: (plot) => highestNear(plot, plot.cursor.left!) },
    scales: { y: { range: (_, _min, max) => [0, Math.max(max * 1.15, topMin)] } },
    series: [{}, { ...line(colour), fill: `${colour}22` }, ...(second ? [line(second.colour)] : [])],
    axes: [
      {
        ...AXIS,
        size: 30,
        gap: 11,
        space: 60,
        incrs: [60, 120, 300, 600, 1200, 1800, ...[1, 2, 3, 6, 12, 24, 48, 96, 168].map((hours) => hours * 3600)],
        grid: { show: false },
        values: (_, splits, _axis, _space, step) =>
          splits.map((time) => (step < DAY_S ? clock(time * 1000).slice(0, 5) : day(time * 1000).split(",")[0]!)),
      },
      { ...AXIS, size: 58, incrs: ticks, values: (_, splits) => splits.map(format) },
    ],
  };
}

/** Its caption has the values under the pointer, or else the newest. */
export function Chart({ kind, times, lines, marks, linkAt }: ChartProps) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const shownMarks = useRef(marks);
  shownMarks.current = marks;
  const [pointed, setPointed] = useState<number>();
  useLayoutEffect(() => {
    const size = () => ({ width: box.current!.clientWidth, height: HEIGHT });
    const hooks: uPlot.Hooks.Arrays = {
      setCursor: [(one) => setPointed(one.cursor.idx == null ? undefined : highestNear(one, one.cursor.left!))],
      draw: [(one) => drawMarks(one, shownMarks.current)],
    };
    const options = { ...optionsOf(kind, times.length), ...size(), hooks };
    const made = (plot.current = new uPlot(options, [times, ...lines], box.current!));
    const observer = new ResizeObserver(() => made.setSize(size()));
    observer.observe(box.current!);
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, []);
  useLayoutEffect(() => void (plot.current!.data[0] === times || plot.current!.setData([times, ...lines])), [times]);
  function follow({ clientX }: MouseEvent) {
    const left = clientX - plot.current!.over.getBoundingClientRect().left;
    if (linkAt && left >= 0) location.hash = linkAt(highestNear(plot.current!, left));
  }
  // The newest step may not be measured yet.
  const index = pointed ?? times.length - (lines[0]!.at(-1) ? 1 : 2);
  const [value, second] = lines.map((values) => values[index]);
  return (
    <figure class="card">
      <figcaption>
        <span class="muted">
          {kind.title}
          {pointed !== undefined && `, ${moment(times[pointed]! * 1000)}`}
        </span>
        <strong>
          {kind.second && second != null && <small>{`${kind.second.name} ${kind.format(second)}`}</small>}{" "}
          {value == null ? (pointed === undefined ? "none now" : "none") : kind.format(value)}
        </strong>
      </figcaption>
      <div ref={box} class={linkAt && "leads"} onClickCapture={follow} />
    </figure>
  );
}
