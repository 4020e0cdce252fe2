// Charts of CPU, memory and requests for an hour, a day or two weeks, with what has happened in that time.
// SPDX-License-Identifier: Apache-2.0
import { useMemo, useState } from "preact/hooks";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import { bytes, percent } from "../format";
import { Failure, href, Loaded } from "./basics";
import { Chart, type Kind, type Values } from "./chart";
import { Digest, entriesOf, type Event } from "./timeline";

const SPANS = { hour: "An hour", day: "A day", weeks: "Two weeks" };
const STEPS_SHOWN_MIN = 30; // a young service's chart begins short, and grows to its span

const CPU: Kind = { title: "CPU, of one core", colour: "#d9951a", format: percent, topMin: 1e7 };
const MEMORY: Kind = {
  title: "Memory",
  colour: "#3f9f8a",
  format: bytes,
  topMin: 2 ** 20,
  ticks: Array.from({ length: 50 }, (_, power) => 2 ** power),
};
const MEMORY_OF_MANY: Kind = { ...MEMORY, second: { name: "largest task", colour: "#8a7fd0" } };
const requestsIn = (seconds: number): Kind => ({
  title: `Requests in ${seconds < 60 ? `${seconds} s` : `${seconds / 60} min`}`,
  colour: "#5b94d6",
  format: (value) => value.toLocaleString("en"),
  topMin: 4,
  second: { name: "failed", colour: "#d9533f" },
});

type Column = "NanoCPUs" | "MemoryBytes" | "LargestBytes" | "Requests" | "Failures";
type History = Record<Column, Values> & { Times: number[]; Events: Event[]; Missing: string[] };

/** Cuts off the time before the first figure. */
function shownPart(history: History) {
  const { Times, MemoryBytes, Requests } = history;
  const first = Times.findIndex((_, at) => MemoryBytes[at] !== null || Requests[at]);
  if (first < 0) return undefined;
  const from = Math.min(first, Times.length - STEPS_SHOWN_MIN);
  return { times: Times.slice(from), lines: (...names: Column[]) => names.map((name) => history[name].slice(from)) };
}

function Charts({ history, service }: { history: History; service?: string }) {
  const shown = useMemo(() => shownPart(history), [history]);
  const marks = useMemo(() => entriesOf(history.Events), [history]);
  const step = history.Times[1]! - history.Times[0]!;
  const linkAt = (at: number) => href("services", service!, "logs", String((shown!.times[at]! + step / 2) * 1000));
  const chart = (kind: Kind, ...names: Column[]) =>
    shown && (
      <Chart
        key={names.join()}
        kind={kind}
        times={shown.times}
        lines={shown.lines(...names)}
        marks={marks}
        linkAt={service ? linkAt : undefined}
      />
    );
  return (
    <>
      {shown ? (
        <div class="charts">
          {chart(CPU, "NanoCPUs")}
          {history.MemoryBytes.some((all, at) => all! > history.LargestBytes[at]!)
            ? chart(MEMORY_OF_MANY, "MemoryBytes", "LargestBytes")
            : chart(MEMORY, "MemoryBytes")}
          {history.Requests.some(Boolean) && chart(requestsIn(step), "Requests", "Failures")}
        </div>
      ) : (
        history.Missing.length === 0 && (
          <p class="muted">Charts of CPU and memory appear when a task has run for a little while.</p>
        )
      )}
      {shown && (
        <p class="muted hint">
          Upright lines are the events below. {service ? "A click leads to the log." : "The figures are those of its tasks."}
        </p>
      )}
      {history.Missing.length > 0 && <Failure error={`the charts lack what these nodes may have: ${history.Missing.join("; ")}`} />}
      {marks.length > 0 && <Digest entries={marks} />}
    </>
  );
}

function Span({ query, service }: { query: string; service?: string }) {
  const answer = useGet<History>(`/skep/v1/stats/history?${query}`, { poll: true });
  return <Loaded answer={answer}>{(history) => <Charts history={history} service={service} />}</Loaded>;
}

/** The figures of all tasks of a service or a node. A click on a service's chart leads to its log at that time. */
export function Usage({ of, id }: { of: "service" | "node"; id: string }) {
  const [span, setSpan] = useState("hour");
  const service = cluster.services.get(id)?.Name;
  return (
    <section class="usage">
      <div class="controls spans">
        {Object.entries(SPANS).map(([name, title]) => (
          <button class="quiet" aria-pressed={name === span} onClick={() => setSpan(name)}>
            {title}
          </button>
        ))}
      </div>
      <Span key={span} query={`${of}=${id}&span=${span}`} service={service} />
    </section>
  );
}
