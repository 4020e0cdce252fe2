// The live view of the cluster: a honeycomb for each node, and another for the tasks that have no
// node.
//
// All combs have the same size, so that loads compare at a glance. They grow with the busiest node, up to a budget.
// SPDX-License-Identifier: Apache-2.0
import { cluster, NO_NODE, tasksOf } from "../api/cluster";
import { byName, count } from "../format";
import { isLive, isWanted, nodeState, roleOf, runs } from "../model";
import { Badge, NodeLink } from "./basics";
import { cellsOf, Comb } from "./comb";
import { useFirst } from "./lists";
import { NodeLoad } from "./load";

const NODES_SHOWN = 24;
const CELLS_MAX = 1200; // of all combs, so that a render stays short
const RINGS_MAX = 6; // smaller cells are hard to hit

/** Nodes are in the order of their names, so that none jumps when it fails. */
export function Hive() {
  const [nodes, more] = useFirst(byName(cluster.nodes.values()), NODES_SHOWN);
  const combs = nodes.map((node) => ({ node, tasks: tasksOf(node.ID).filter(isLive) }));
  const waiting = tasksOf(NO_NODE).filter(isWanted);
  const most = Math.max(waiting.length, ...combs.map(({ tasks }) => tasks.length));
  let rings = 1;
  while (rings < RINGS_MAX && cellsOf(rings).length < most && cellsOf(rings + 1).length * nodes.length <= CELLS_MAX)
    rings++;
  return (
    <>
      <div class="hive">
        {combs.map(({ node, tasks }) => (
          <article key={node.ID} class={`card ${node.State}`} aria-label={node.Name}>
            <header>
              <h3>
                <NodeLink id={node.ID} /> <small>{roleOf(node)}</small>
              </h3>
              <Badge {...nodeState(node)} />
            </header>
            <Comb tasks={tasks} rings={rings} />
            <footer>
              <span>{count(tasks.filter(runs).length, "task")} running</span>
              <NodeLoad node={node} />
            </footer>
          </article>
        ))}
        {waiting.length > 0 && (
          <article class="card waiting">
            <header>
              <h3>Without a node</h3>
            </header>
            <Comb tasks={waiting} rings={rings} />
            <footer>{count(waiting.length, "task")} waiting</footer>
          </article>
        )}
      </div>
      {more}
    </>
  );
}
