// One task, running or ended: the template that it was made from, its log, and a terminal.
// SPDX-License-Identifier: Apache-2.0
import { cluster, knowsTasks } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Task, TaskSpec } from "../api/types";
import { resources, shell } from "../format";
import { isWanted, taskName } from "../model";
import { Facts, Heading, Loaded, Missing, ServiceLink, Tabs, TooManyTasks } from "../parts/basics";
import { Logs } from "../parts/logs";
import { TaskTable } from "../parts/tasks";
import { Terminal } from "../parts/terminal";

type Details = { Spec: TaskSpec; NetworksAttachments?: { Addresses?: string[] }[] };

/** What most often explains a task's behaviour. No values of variables: others may see a page that is left open. */
export const templateFacts = ({ ContainerSpec: container, Placement, Resources }: TaskSpec) => ({
  Image: container.Image,
  Command: shell(...(container.Command ?? []), ...(container.Args ?? [])),
  Environment: container.Env?.map((variable) => variable.split("=")[0]).join("\n"),
  "Health check": container.Healthcheck?.Test?.slice(1).join(" "),
  Constraints: Placement?.Constraints?.join("\n"),
  Reserves: resources(Resources?.Reservations),
  Limits: resources(Resources?.Limits),
  Mounts: container.Mounts?.map(({ Type, Source, Target }) => `${Source || Type} at ${Target}`).join("\n"),
});

const Summary = ({ task }: { task: Task }) => (
  <>
    <section>
      <TaskTable tasks={[task]} />
    </section>
    <Loaded answer={useGet<Details>(`/tasks/${task.ID}`, { version: task.State })}>
      {({ Spec, NetworksAttachments }) => (
        <Facts
          facts={{
            ID: task.ID,
            ...templateFacts(Spec),
            Addresses: NetworksAttachments?.flatMap(({ Addresses }) => Addresses).join("\n"),
          }}
        />
      )}
    </Loaded>
  </>
);

/** The view at #/tasks/ID/TAB. */
export function TaskView({ id, tab }: { id: string; tab: string }) {
  if (!knowsTasks()) return <TooManyTasks command={shell("skep", "service", "logs", "--", id)} />;
  const task = cluster.tasks.get(id);
  const service = task && cluster.services.get(task.Service);
  if (!task || !service) return <Missing what={`task ${id}`} />;
  return (
    <>
      <Heading
        title={taskName(task)}
        about={
          <span>
            A task of <ServiceLink service={service} />
          </span>
        }
      />
      <Tabs
        base={["tasks", id]}
        current={tab}
        views={{
          summary: <Summary task={task} />,
          logs: <Logs of={`/tasks/${id}`} sources={1} endless={isWanted(task)} />,
          terminal: <Terminal tasks={[task]} />,
        }}
      />
    </>
  );
}
