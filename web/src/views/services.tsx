// The list of services, and one service with its summary, logs, terminal and settings.
// SPDX-License-Identifier: Apache-2.0
import { Actions } from "../actions/dialog";
import { serviceActions, serviceTarget } from "../actions/service";
import { cluster, knowsTasks, tasksOf } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Service, ServiceSpec } from "../api/types";
import { ago, byName, count, fromNow, imageName, printable, shell } from "../format";
import { isJob, isRolling, oldTasksOf, problemsOf, runs, serviceState } from "../model";
import { Badge, Empty, Facts, Failure, Heading, href, labelLines, Loaded, Missing, ServiceLink, Tabs, TooManyTasks } from "../parts/basics";
import { PlacementGroups } from "../parts/groups";
import { HttpsNames } from "../parts/https";
import { Table, useSearch } from "../parts/lists";
import { Logs } from "../parts/logs";
import { ServiceMap } from "../parts/map";
import { Problems } from "../parts/problems";
import { Rollout } from "../parts/rollout";
import { TasksAndHistory } from "../parts/tasks";
import { Terminal } from "../parts/terminal";
import { Usage } from "../parts/usage";
import { templateFacts } from "./task";

/** The service's mode, or a scheduled job's last and next run. */
function modeOrRuns({ Mode, Schedule }: Service): string {
  if (!Schedule) return Mode;
  const { Idle, Failed, Last, Next } = Schedule;
  const last = Last ? `last run ${ago(Last)}${!Idle ? " (running)" : Failed ? " (failed)" : ""}` : "never run";
  return Next ? `${last}, next ${fromNow(Next)}` : last;
}

/** The names of the images that the service's tasks run. */
function runningImages({ ID, Image }: Service): string[] {
  const tasks = tasksOf(ID).filter(runs);
  return [...new Set(tasks.map((task) => imageName(task.Image ?? Image)))].sort();
}

/** The images that run. The one that was asked for follows, with a word on it, if no task runs that. */
function Images({ service }: { service: Service }) {
  const [running, wanted] = [runningImages(service), imageName(service.Image)];
  if (running.length === 0) {
    // Without the tasks, an unfinished update leaves it open which image runs.
    const isOpen = !knowsTasks() && service.Update && !service.Update.State.endsWith("completed");
    return <code>{isOpen ? `updating to ${wanted}` : wanted}</code>;
  }
  return (
    <>
      <code>{running.join(", ")}</code>{" "}
      {!running.includes(wanted) && <small>({isRolling(service) ? `next: ${wanted}` : `${wanted} doesn't run`})</small>}
    </>
  );
}

/** A table of services. Services with a problem come first. */
export function ServiceTable({ services, step }: { services: Service[]; step?: number }) {
  if (cluster.services.size === 0) {
    return (
      <Empty command="skep service create --name web --replicas 3 --publish 8080:80 httpd:2.4.34">
        There are no services yet. Start one, and watch it appear.
      </Empty>
    );
  }
  const affected = new Set(cluster.status.Problems.map((problem) => problem.ID));
  return (
    <Table
      rows={byName(services).sort((a, b) => Number(affected.has(b.ID)) - Number(affected.has(a.ID)))}
      id={(service) => service.ID}
      step={step}
      empty={<Empty>No service matches. Search for a part of a name or of an image.</Empty>}
      columns={{
        Service: (service) => <ServiceLink service={service} />,
        Tasks: (service) => (
          <>
            <Badge {...serviceState(service)} /> {service.Mode !== "replicated" && <small>{modeOrRuns(service)}</small>}
          </>
        ),
        Image: (service) => <Images service={service} />,
        Ports: (service) => service.Ports && <code>{service.Ports.join(", ")}</code>,
      }}
    />
  );
}

/** The view at #/services. */
export function Services() {
  const { field, matches } = useSearch("Search services");
  return (
    <>
      <Heading title="Services" about={count(cluster.services.size, "service")}>
        {field}
      </Heading>
      <ServiceTable
        services={[...cluster.services.values()].filter((service) =>
          matches([service.Name, imageName(service.Image), ...runningImages(service)].join(" ")),
        )}
      />
    </>
  );
}

const Settings = ({ service }: { service: Service }) => (
  <Loaded answer={useGet<Inspected<ServiceSpec>>(`/services/${service.ID}`, { version: service.SpecVersion })}>
    {(inspected) => (
      <>
        {oldTasksOf(service).length > 0 && (
          <Failure error={`these settings were asked for, but earlier ones still run in ${count(oldTasksOf(service).length, "task")}`} />
        )}
        <section>
          <ServiceMap inspected={[inspected]} />
        </section>
        <Facts
          facts={{
            ID: service.ID,
            ...templateFacts(inspected.Spec.TaskTemplate),
            Labels: labelLines(inspected.Spec.Labels),
          }}
        />
        <details>
          <summary>The whole spec</summary>
          <pre class="console">{printable(JSON.stringify(inspected.Spec, null, 2))}</pre>
        </details>
      </>
    )}
  </Loaded>
);

function whyNoTask(service: Service): string {
  if (service.Stopped) return "Its stack is stopped. Start the stack to get a task.";
  if (service.Mode === "replicated" && service.Desired === 0) return "It is scaled to 0. Scale it up to get a task.";
  if (problemsOf(service.ID).length > 0) return "No task runs at the moment. The reason is above.";
  if (service.Schedule) return "The job waits for its next run.";
  return isJob(service) ? "The job isn't running. Restart runs it again." : "No task runs at the moment.";
}

/** The view at #/services/NAME/TAB, or at #/services/NAME/logs/UNIX_MS. */
export function ServiceView({ name, tab, at }: { name: string; tab: string; at?: number }) {
  const service = cluster.services.get(name) ?? [...cluster.services.values()].find(({ Name }) => Name === name);
  if (!service) return <Missing what={`service ${name}`} />;
  const { ID, Name, Stack } = service;
  const tasks = tasksOf(ID);
  const summary = (
    <>
      <Problems problems={problemsOf(ID)} />
      <Rollout service={service} />
      <HttpsNames services={[service]} />
      <PlacementGroups services={[service]} />
      <Usage of="service" id={ID} />
      <TasksAndHistory tasks={tasks} empty={whyNoTask(service)} command={shell("skep", "service", "ps", Name)} />
    </>
  );
  const about = (
    <>
      <Badge {...serviceState(service)} />
      <span>{modeOrRuns(service)}</span>
      {service.Schedule && <code>{printable(service.Schedule.Text)}</code>}
      <Images service={service} />
      {service.Ports?.map((port) => (
        <code>{port}</code>
      ))}
      {Stack && <a href={href("stacks", Stack)}>stack {printable(Stack)}</a>}
    </>
  );
  return (
    <div key={ID}>
      <Heading title={Name} about={about}>
        <Actions actions={serviceActions(service)} {...serviceTarget(service)} />
      </Heading>
      <Tabs
        base={["services", name]}
        current={tab}
        views={{
          summary,
          logs: <Logs of={`/services/${ID}`} sources={tasks.length || service.Desired} endless at={at} />,
          terminal: knowsTasks() ? <Terminal tasks={tasks} /> : <TooManyTasks command="skep exec -it TASK sh" />,
          settings: <Settings service={service} />,
        }}
      />
    </div>
  );
}
