// What can be done to a node: drain it, let it take tasks again, and remove it once it is down.
// SPDX-License-Identifier: Apache-2.0
import { call } from "../api/client";
import { cluster, tasksOf } from "../api/cluster";
import type { Node, NodeSpec } from "../api/types";
import { count, naturally, shell } from "../format";
import { isWanted, taskName } from "../model";
import type { Action } from "./dialog";

const TASKS_NAMED = 8;

const othersThan = (node: Node) => [...cluster.nodes.values()].filter((other) => other.ID !== node.ID);

/** A node chooses its own name, which may be another's or look like an option. */
function argumentFor(node: Node): string {
  return /^\w/.test(node.Name) && othersThan(node).every((other) => other.Name !== node.Name) ? node.Name : node.ID;
}

function drainEffect(node: Node): string {
  const names = tasksOf(node.ID).filter(isWanted).map(taskName).sort(naturally);
  if (names.length === 0) return "it has no tasks, and will get none";
  const some = names.slice(0, TASKS_NAMED).join(", ") + (names.length > TASKS_NAMED ? " and others" : "");
  const next = othersThan(node).some((other) => other.State === "ready" && other.Availability === "active")
    ? "Replicas move to other nodes, unless a constraint or a local volume ties them to this one"
    : "No other node can take them";
  return `this stops ${count(names.length, "task")}: ${some}. ${next}`;
}

const setAvailability = (node: Node, Availability: "drain" | "active"): Action<NodeSpec> => ({
  verb: Availability === "drain" ? "Drain" : "Activate",
  plan: ({ Spec }) => ({
    after: { ...Spec, Availability },
    effect:
      Availability === "drain" ? drainEffect(node) : "it takes new tasks again. Running tasks stay where they are",
    command: shell("skep", "node", "update", "--availability", Availability, argumentFor(node)),
    run: (version) => call("POST", `/nodes/${node.ID}/update?version=${version}`, { ...Spec, Availability }),
  }),
});

const remove = (node: Node): Action<NodeSpec> => ({
  verb: "Remove",
  destroys: true,
  plan: () => ({
    effect: "the cluster forgets this node. To come back, it must join as a new one",
    command: shell("skep", "node", "rm", argumentFor(node)),
    async run() {
      await call("DELETE", `/nodes/${node.ID}`);
      location.hash = "#/nodes";
    },
  }),
});

/** Those that its state allows. */
export function nodeActions(node: Node): Action<NodeSpec>[] {
  const others = (["active", "drain"] as const).filter((availability) => availability !== node.Availability);
  return [
    ...others.map((availability) => setAvailability(node, availability)),
    ...(node.State === "down" ? [remove(node)] : []),
  ];
}
