// What can be done to a node: drain it, let it take tasks again, and remove it once it is down.
// SPDX-License-Identifier: Apache-2.0
import { call, filters } from "../api/client";
import { cluster, knowsTasks, tasksOf } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Node, NodeSpec, Service, ServiceSpec } from "../api/types";
import { count, naturally, shell } from "../format";
import { isWanted, taskName } from "../model";
import { Failure, Loaded } from "../parts/basics";
import type { Standby } from "../views/standbys";
import type { Action } from "./dialog";

const TASKS_NAMED = 8;
const FATES = { standby: "switch to the standby copy, and lose nothing", pin: "stay down until this node is active again", move: "start elsewhere without the data" };

const othersThan = (node: Node) => [...cluster.nodes.values()].filter((other) => other.ID !== node.ID);

/** Names a node in a command: by its id, if its name is ambiguous or looks like an option. */
function argumentFor(node: Node): string {
  return /^\w/.test(node.Name) && othersThan(node).every((other) => other.Name !== node.Name) ? node.Name : node.ID;
}

const some = (names: string[]) =>
  names.sort(naturally).slice(0, TASKS_NAMED).join(", ") + (names.length > TASKS_NAMED ? " and others" : "");

/** What a drain does to the replicas whose data is on the node (docs/reference/semantics.md#local-volumes). */
function LocalVolumes({ node }: { node: Node }) {
  const claims = useGet<{ Volume: string; Node: string; User: string }[]>("/skep/v1/volume-nodes");
  const labelled = useGet<Inspected<ServiceSpec>[]>(`/services?${filters({ label: ["skep.volumes"] })}`);
  const standbys = useGet<Standby[]>("/skep/v1/standbys");
  const serviceOf = new Map(
    tasksOf(node.ID)
      .filter(isWanted)
      .map((task) => [taskName(task), cluster.services.get(task.Service)]),
  );
  function policyOf(user: string) {
    const isOwner = ({ Name }: Service) => Name === user.slice(0, user.lastIndexOf("."));
    const service = knowsTasks() ? serviceOf.get(user) : [...cluster.services.values()].find(isOwner);
    if (!service) return undefined;
    const standby = standbys.data!.find(({ Node, Services }) => Node === node.ID && Services.includes(service.Name));
    if (standby) return standby.Copy && !standby.Problem ? "standby" : "pin";
    const label = labelled.data!.find(({ ID }) => ID === service.ID)?.Spec.Labels?.["skep.volumes"];
    if (label === "share") return "pin";
    const own = claims.data!.filter(({ User }) => User === user);
    return label ?? (service.Desired > 1 && own.every(({ Volume }) => Volume.includes(".anon-")) ? "move" : "pin");
  }
  function warning([policy, fate]: [string, string]) {
    const here = claims.data!.filter(({ Node, User }) => Node === node.ID && policyOf(User) === policy);
    const names = some(here.map(({ User, Volume }) => `${User} (volume ${Volume})`));
    const text = names && `${names} will ${fate}`;
    return policy === "standby" ? text && <p>{text}.</p> : <Failure error={text} />;
  }
  const answer = { data: claims.data && labelled.data && standbys.data, error: claims.error ?? labelled.error ?? standbys.error };
  return <Loaded answer={answer}>{() => Object.entries(FATES).map(warning)}</Loaded>;
}

function drainEffect(node: Node): string {
  if (!knowsTasks()) return "this stops all its tasks. Replicas move to other nodes if they can";
  const names = tasksOf(node.ID).filter(isWanted).map(taskName);
  if (names.length === 0) return "it has no tasks, and will get none";
  const next = othersThan(node).some((other) => other.State === "ready" && other.Availability === "active")
    ? "Replicas move to other nodes, unless a constraint or a local volume ties them to this one"
    : "No other node can take them";
  return `this stops ${count(names.length, "task")}: ${some(names)}. ${next}`;
}

/** Drains or activates the node. */
export const setAvailability = (node: Node, Availability: "drain" | "active"): Action<NodeSpec> => ({
  verb: Availability === "drain" ? "Drain" : "Activate",
  plan: ({ Spec }) => ({
    after: { ...Spec, Availability },
    effect:
      Availability === "drain" ? drainEffect(node) : "it takes new tasks again. Running tasks stay where they are",
    details: Availability === "drain" && <LocalVolumes node={node} />,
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

/** The actions that the node's state allows. */
export function nodeActions(node: Node): Action<NodeSpec>[] {
  const others = (["active", "drain"] as const).filter((availability) => availability !== node.Availability);
  return [
    ...others.map((availability) => setAvailability(node, availability)),
    ...(node.State === "down" ? [remove(node)] : []),
  ];
}
