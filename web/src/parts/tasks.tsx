// A table of tasks, with their health and load. Only a task's node knows the results of its check, so each row asks for them.
// SPDX-License-Identifier: Apache-2.0
import { useRef } from "preact/hooks";
import { knowsTasks } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Task } from "../api/types";
import { naturally, printable } from "../format";
import { isWanted, newestFirst, runs, taskName, taskState } from "../model";
import { Age, Badge, Empty, href, NodeLink, Prose, Section, TooManyTasks } from "./basics";
import { Table } from "./lists";
import { TaskLoad } from "./load";

const TASKS_SHOWN = 12;

type Container = { State: { Health?: { Status: string; FailingStreak: number; Log?: { Output: string }[] } } };

function Health({ task }: { task: Task }) {
  const hasCheck = useRef(true);
  const { data, error } = useGet<Container>(`/containers/${task.ID}/json`, {
    version: task.State,
    poll: hasCheck.current,
  });
  const health = data?.State.Health;
  hasCheck.current = !data || !runs(task) || health !== undefined;
  if (error)
    return (
      <span class="muted" title={error}>
        health unknown
      </span>
    );
  if (!health) return data ? <span class="muted">no health check</span> : null;
  if (health.Status === "healthy" && health.FailingStreak === 0) return <Badge tone="ok" text="healthy" />;
  const last = health.Log?.at(-1);
  if (!last) return <Badge tone="busy" text="not checked yet" />;
  return (
    <>
      <Badge tone="warning" text="its check fails" /> <code>{printable(last.Output)}</code>
    </>
  );
}

type Columns = Record<string, (task: Task) => preact.ComponentChildren>;

const COLUMNS: Columns = {
  Task: (task) => (
    <>
      <a href={href("tasks", task.ID)}>{taskName(task)}</a> {task.Outdated && <small>other version</small>}
    </>
  ),
  State: (task) => <Badge {...taskState(task)} />,
  Node: (task) => <NodeLink id={task.Node} />,
  Since: (task) => (
    <>
      {taskState(task).text === "lost" && <span class="muted">started </span>}
      <Age time={task.Since} />
    </>
  ),
  Uses: (task) => runs(task) && <TaskLoad task={task} />,
  Details: (task) =>
    task.Error ? (
      <Prose text={task.Error} />
    ) : (
      (runs(task) || taskState(task).text === "starting") && <Health task={task} />
    ),
};
const { Uses: _, ...IDLE_COLUMNS } = COLUMNS;

/** The tasks in the given order. */
export const TaskTable = ({ tasks, empty }: { tasks: Task[]; empty?: string }) => (
  <div class="tasks">
    <Table
      rows={tasks}
      id={(task) => task.ID}
      columns={tasks.some(runs) ? COLUMNS : IDLE_COLUMNS}
      step={TASKS_SHOWN}
      empty={<Empty>{empty}</Empty>}
    />
  </div>
);

/** The present tasks, those with an error first, and below them the former ones. `command` lists them too. */
export function TasksAndHistory({ tasks, empty, command }: { tasks: Task[]; empty: string; command: string }) {
  if (!knowsTasks()) return <TooManyTasks command={command} />;
  const present = tasks
    .filter(isWanted)
    .sort((a, b) => Number(!a.Error) - Number(!b.Error) || naturally(taskName(a), taskName(b)));
  const former = tasks.filter((task) => !isWanted(task)).sort(newestFirst);
  return (
    <>
      <Section title="Tasks">
        <TaskTable tasks={present} empty={empty} />
      </Section>
      {former.length > 0 && (
        <Section title="History">
          <TaskTable tasks={former} />
        </Section>
      )}
    </>
  );
}
