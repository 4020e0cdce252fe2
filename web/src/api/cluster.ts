// The page's copy of the cluster, which /skep/v1/watch keeps up to date.
//
// Applying a change takes time in proportion to the change. While the connection is lost, the last state stays.
// SPDX-License-Identifier: Apache-2.0
import { redraw } from "./redraw";
import { follow, lineReader } from "./stream";
import type { Node, Revision, Service, Status, Task } from "./types";

const SILENCE_MS_MAX = 12_000; // two heartbeats are missing

/** Changed rows by id. Null removes a row. */
type Rows<T> = Record<string, T | null>;

interface Change {
  Reset?: true;
  Time?: string;
  Nodes?: Rows<Node>;
  Services?: Rows<Service>;
  Tasks?: Rows<Task>;
  Revisions?: Rows<Revision>;
  Status?: Status;
  Changed?: string[];
}

/** The cluster's state. Views must not change it. */
export const cluster = {
  nodes: new Map<string, Node>(),
  services: new Map<string, Service>(),
  tasks: new Map<string, Task>(),
  revisions: new Map<string, Revision>(),
  status: { Level: "ok", Checks: [], Problems: [] } as Status,
  /** How often the whole state has arrived. */
  resets: 0,
  /** Grows when networks, secrets, configs or volumes change. */
  listsVersion: 0,
  /** The manager's clock less the browser's. */
  clockOffsetMs: 0,
  /** Why there is no connection. */
  lost: "",
};

/** Stands for the node of a task that has none. */
export const NO_NODE = "none";
const tasksByOwner = new Map<string, Set<Task>>();
const ownersOf = (task?: Task | null) => (task ? [task.Service, task.Node ?? NO_NODE] : []);

/** False in a cluster with too many tasks. A view must then not conclude that there are none. */
export const knowsTasks = () => !cluster.status.TasksOver;

/** The tasks of a service or of a node, ended ones too. */
export const tasksOf = (id: string) => [...(tasksByOwner.get(id) ?? [])];

/** A stack's revisions, the newest first. */
export const revisionsOf = (stack: string) =>
  [...cluster.revisions.values()].filter(({ Stack }) => Stack === stack).sort((a, b) => b.Revision - a.Revision);

function indexTasks(rows: Rows<Task> = {}) {
  for (const [id, task] of Object.entries(rows)) {
    const old = cluster.tasks.get(id);
    for (const owner of ownersOf(old)) {
      const tasks = tasksByOwner.get(owner)!;
      tasks.delete(old!);
      if (tasks.size === 0) tasksByOwner.delete(owner);
    }
    for (const owner of ownersOf(task))
      tasksByOwner.set(owner, (tasksByOwner.get(owner) ?? new Set<Task>()).add(task!));
  }
}

function merge<T extends { ID: string }>(table: Map<string, T>, rows: Rows<T> = {}) {
  for (const [ID, row] of Object.entries(rows)) {
    if (row) table.set(ID, Object.assign(row, { ID }));
    else table.delete(ID);
  }
}

function apply(change: Change) {
  if (change.Reset) {
    for (const table of [cluster.nodes, cluster.services, cluster.tasks, cluster.revisions, tasksByOwner]) table.clear();
    cluster.resets++;
    cluster.lost = "";
  }
  indexTasks(change.Tasks);
  merge(cluster.nodes, change.Nodes);
  merge(cluster.services, change.Services);
  merge(cluster.tasks, change.Tasks);
  merge(cluster.revisions, change.Revisions);
  if (change.Status) cluster.status = change.Status;
  if (change.Changed) cluster.listsVersion++;
  if (change.Time) cluster.clockOffsetMs = Date.parse(change.Time) - Date.now();
  redraw(); // after a heartbeat too, so that "2 min ago" stays true
}

/** Keeps `cluster` up to date until the signal aborts. */
export function watch(signal: AbortSignal) {
  const open = () => lineReader((line) => apply(JSON.parse(line)));
  void follow("/skep/v1/watch", { signal, open, silenceMsMax: SILENCE_MS_MAX }, (why) => {
    cluster.lost = why;
    redraw();
  });
}
