// What the page concludes from rows: names, states and colours. Whether something is a problem is the manager's
// decision (core/status), so the page and `skep status` agree.
// SPDX-License-Identifier: Apache-2.0
import { cluster, tasksOf } from "./api/cluster";
import type { Level, Node, Service, Task } from "./api/types";
import { printable } from "./format";

/** The colour of a state, and a class in the styles. */
export type Tone = Level | "busy" | "idle";
export type State = { tone: Tone; text: string };

const ENDED = new Set(["complete", "shutdown", "failed", "rejected", "remove", "orphaned"]);
const HUES = [82, 165, 245, 305, 48, 125, 205, 350, 275]; // without the red of failures

/** Whether the task hasn't ended, as far as the managers know. */
export const isLive = (task: Task) => !ENDED.has(task.State);

/** Whether the task is meant to run, now or soon. */
export const isWanted = (task: Task) => isLive(task) && !["shutdown", "remove"].includes(task.Desired);

/** Whether the task is known to run, and is meant to. */
export const runs = (task: Task) => taskState(task).tone === "ok";

/** Tasks of a service that replace each other have the same slot. */
export const slotOf = (task: Task) => String(task.Slot ?? nodeName(task.Node));

/** Orders tasks by their last change. */
export const newestFirst = (a: Task, b: Task) => Date.parse(b.Since) - Date.parse(a.Since);

/** A node's name, or its short id if the node was removed. */
export const nodeName = (id = "") => printable(cluster.nodes.get(id)?.Name || id.slice(0, 12));

/** A task's name, such as "web.2". */
export const taskName = (task: Task) => `${cluster.services.get(task.Service)?.Name ?? "removed"}.${slotOf(task)}`;

/** The problems of a service or a node, worst first. */
export const problemsOf = (id: string) => cluster.status.Problems.filter((problem) => problem.ID === id);

/** Whether the service is a job, whose tasks are meant to end. */
export const isJob = (service: Service) => service.Mode.endsWith("job");

/** Whether an update or a rollback is under way. */
export const isRolling = (service: Service) => ["updating", "rollback_started"].includes(service.Update?.State ?? "");

/** The style that gives an element the colour with this number. */
export const hue = (number: number) => ({ "--hue": HUES[number % HUES.length]! });

const colours = new Map<string, number>();

/** A service's colour. Colours are assigned in order, and stay while the page is open. */
export function colourOf(serviceId: string) {
  if (!colours.has(serviceId)) {
    const largestFirst = [...cluster.services.values()].sort((a, b) => b.Desired - a.Desired).map(({ ID }) => ID);
    for (const id of [...largestFirst, serviceId]) if (!colours.has(id)) colours.set(id, colours.size);
  }
  return hue(colours.get(serviceId)!);
}

/** A task on a node that is down is "lost", whatever that node last reported. */
export function taskState(task: Task): State {
  const text = task.State;
  if (!isLive(task)) return { tone: text === "failed" || text === "rejected" ? "critical" : "idle", text };
  if (cluster.nodes.get(task.Node ?? "")?.State === "down") return { tone: "idle", text: "lost" };
  if (!isWanted(task)) return { tone: "idle", text: "stopping" };
  if (text === "ready" && !task.Error) return { tone: "busy", text: "waits to start" };
  return { tone: text === "running" ? "ok" : task.Error ? "warning" : "busy", text };
}

/** The running tasks that have an earlier spec than their service. */
export const oldTasksOf = (service: Service) => tasksOf(service.ID).filter((task) => task.Outdated && runs(task));

/** A service's count of tasks, in the colour of its worst problem. */
export function serviceState(service: Service): State {
  const { Running, Desired, Completed = 0 } = service;
  const level = problemsOf(service.ID)[0]?.Level;
  if (service.Stopped) return Running ? { tone: "busy", text: "stopping" } : { tone: "idle", text: "stopped" };
  const isDone = Completed > 0 && Completed === Desired;
  if (isJob(service) || isDone) return { tone: level ?? (Running ? "busy" : "idle"), text: `${Completed} completed` };
  const tone = isRolling(service) || Running + Completed !== Desired ? "busy" : Desired ? "ok" : "idle";
  const old = oldTasksOf(service).length;
  return { tone: level ?? tone, text: `${Running} of ${Desired}${old ? `, ${old} old` : ""}` };
}

/** State and availability in one word. */
export function nodeState(node: Node): State {
  if (node.State !== "ready") return { tone: node.State === "down" ? "critical" : "warning", text: node.State };
  if (node.Availability === "active") return { tone: problemsOf(node.ID)[0]?.Level ?? "ok", text: "ready" };
  return { tone: "idle", text: node.Availability === "drain" ? "drained" : "paused" };
}

/** "leader", "manager" or "worker". */
export const roleOf = (node: Node) => (node.ID === cluster.status.Leader ? "leader" : node.Role);
