// The CPU and memory that a node or a task uses now. Only its node knows that, so the manager asks there.
// SPDX-License-Identifier: Apache-2.0
import { session } from "../api/client";
import { useGetById } from "../api/hooks";
import type { Node, Task } from "../api/types";
import { bytes, count, percent, printable, resources } from "../format";

type Load = { NanoCPUs: number; MemoryBytes: number };

const HIGH = 0.9; // of what a node has

/** No figure is better than an old one, so `load` is absent after an error. */
function useLoad(kind: "node" | "task", id: string): { load?: Load; unknown?: preact.ComponentChild } {
  const { data, error } = useGetById<Load & { Error?: string }>("/skep/v1/load", kind, id);
  const why = error ?? data?.Error;
  if (!why) return { load: data ?? undefined };
  return {
    unknown: (
      <span class="muted" title={printable(why)}>
        load unknown
      </span>
    ),
  };
}

/** For a running task. Its CPU is a share of one core, as in the charts. */
export function TaskLoad({ task }: { task: Task }) {
  const { load, unknown } = useLoad("task", task.ID);
  return <>{load ? `${percent(load.NanoCPUs)} CPU, ${bytes(load.MemoryBytes)}` : unknown}</>;
}

const Gauge = ({ name, share, of }: { name: string; share: number; of: string }) => (
  <>
    <span>{name}</span>
    <span class={`gauge ${share < HIGH ? "ok" : "warning"}`} style={{ "--share": share }} />
    <span>
      {Math.round(share * 100)} % of {of}
    </span>
  </>
);

function Gauges({ node }: { node: Node }) {
  const { load, unknown } = useLoad("node", node.ID);
  if (!load)
    return (
      <span>
        {resources(node)} {unknown}
      </span>
    );
  return (
    <span class="load">
      <Gauge name="CPU" share={load.NanoCPUs / node.NanoCPUs} of={count(node.NanoCPUs / 1e9, "core")} />
      <Gauge name="Memory" share={load.MemoryBytes / node.MemoryBytes} of={bytes(node.MemoryBytes)} />
    </span>
  );
}

/** What the whole machine uses of what it has. A user of some stacks sees only what it has. */
export const NodeLoad = ({ node }: { node: Node }) =>
  node.State === "ready" && !session.login?.Stacks ? <Gauges node={node} /> : <span>{resources(node)}</span>;
