// Charts of the last hour's CPU and memory, from the history that nodes keep. A gap in the data is a gap in the line.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { useGet } from "../api/hooks";
import { bytes, clock, percent } from "../format";
import { Failure, Loaded } from "./basics";

const HEIGHT = 140;
const STEPS_SHOWN_MIN = 30; // a young service's chart begins with five minutes, and grows to the hour

// A canvas can't use the styles' variables. These colours suit both themes.
const AXIS = {
  stroke: "#857d6e",
  font: "11px Inter, system-ui",
  ticks: { show: false },
  grid: { stroke: "#857d6e26", width: 1 },
};
const CPU = { title: "CPU, of one core", colour: "#d9951a", format: percent, topMin: 1e7, ticks: undefined };
const MEMORY = {
  title: "Memory",
  colour: "#3f9f8a",
  format: bytes,
  topMin: 2 ** 20,
  ticks: Array.from({ length: 50 }, (_, power) => 2 ** power),
};

type Values = (number | null)[];
type History = { Times: number[]; NanoCPUs: Values; MemoryBytes: Values; Missing?: string[] };

/** The indexes of samples without a neighbour. They get a dot, since they make no line. */
const loneSamples = ({ data: [, values = []] }: uPlot) =>
  [...values.keys()].filter((at) => values[at] != null && values[at - 1] == null && values[at + 1] == null);

function Chart({ kind, times, values }: { kind: typeof CPU | typeof MEMORY; times: number[]; values: Values }) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const [pointed, setPointed] = useState<number | null>();
  useLayoutEffect(() => {
    const size = () => ({ width: box.current!.clientWidth, height: HEIGHT });
    const options: uPlot.Options = {
      ...size(),
      padding: [12, 14, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      scales: { y: { range: (_, _min, max) => [0, Math.max(max * 1.15, kind.topMin)] } },
      series: [
        {},
        {
          stroke: kind.colour,
          fill: `${kind.colour}22`,
          width: 2,
          points: { show: false, filter: loneSamples, fill: kind.colour },
        },
      ],
      axes: [
        {
          ...AXIS,
          size: 30,
          gap: 11,
          space: 70,
          incrs: [60, 120, 300, 600, 1200, 1800],
          grid: { show: false },
          values: "{HH}:{mm}",
        },
        { ...AXIS, size: 58, incrs: kind.ticks, values: (_, ticks) => ticks.map(kind.format) },
      ],
      hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx)] },
    };
    const made = (plot.current = new uPlot(options, [[], []], box.current!));
    const observer = new ResizeObserver(() => made.setSize(size()));
    observer.observe(box.current!);
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, []);
  const first = Math.max(
    0,
    Math.min(
      values.findIndex((value) => value !== null),
      values.length - STEPS_SHOWN_MIN,
    ),
  );
  useLayoutEffect(() => plot.current!.setData([times.slice(first), values.slice(first)]), [values]);
  // The newest step may not be measured yet.
  const value = pointed == null ? (values.at(-1) ?? values.at(-2)) : values[first + pointed];
  return (
    <figure class="card">
      <figcaption>
        <span class="muted">
          {kind.title}
          {pointed != null && `, at ${clock(times[first + pointed]! * 1000)}`}
        </span>
        <strong>{value == null ? "no data" : kind.format(value)}</strong>
      </figcaption>
      <div ref={box} />
    </figure>
  );
}

/** Charts of CPU and memory, summed over the tasks of a service or a node. */
export function Usage({ of, id }: { of: "service" | "node"; id: string }) {
  return (
    <section>
      <Loaded answer={useGet<History>(`/skep/v1/stats/history?${of}=${id}`, { poll: true })}>
        {({ Times, NanoCPUs, MemoryBytes, Missing = [] }) => (
          <>
            {MemoryBytes.some((value) => value !== null) ? (
              <div class="charts">
                <Chart kind={CPU} times={Times} values={NanoCPUs} />
                <Chart kind={MEMORY} times={Times} values={MemoryBytes} />
              </div>
            ) : (
              <p class="muted">Charts of CPU and memory appear when a task has run for a little while.</p>
            )}
            {Missing.length > 0 && <Failure error={`the charts are incomplete: ${Missing.join("; ")}`} />}
          </>
        )}
      </Loaded>
    </section>
  );
}
