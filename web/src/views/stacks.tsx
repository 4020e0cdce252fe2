// The list of stacks, and one stack with its map and its history. As in Docker, a label says which services belong to it.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { RemoveStack } from "../actions/remove_stack";
import { StackButton, type StackRequest } from "../actions/stack";
import { filters, refusal } from "../api/client";
import { cluster, revisionsOf } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Service, ServiceSpec } from "../api/types";
import { count, naturally, printable, shell } from "../format";
import { isJob, oldTasksOf, serviceState } from "../model";
import { Badge, Empty, Heading, href, Loaded, Missing, Section } from "../parts/basics";
import { History, lastDeploy, Outcome, OutcomeBadge, useHistory } from "../parts/deploys";
import { PlacementGroups } from "../parts/groups";
import { HttpsNames } from "../parts/https";
import { Table } from "../parts/lists";
import { ServiceMap } from "../parts/map";
import { Problems } from "../parts/problems";
import { Rollouts } from "../parts/rollout";
import { ServiceTable } from "./services";

const servicesOf = (stack: string) => [...cluster.services.values()].filter((service) => service.Stack === stack);

/** A stop leaves out the jobs that run only once. */
const isStopped = (services: Service[]) =>
  services.some((service) => service.Stopped) &&
  services.every((service) => service.Stopped || (isJob(service) && !service.Schedule));

function stackText(services: Service[]): string {
  const lasting = services.filter((service) => !isJob(service));
  const sum = (amount: (service: Service) => number) => lasting.reduce((all, service) => all + amount(service), 0);
  const running = sum(({ Running }) => Running);
  if (isStopped(services)) return running ? "stopping" : "stopped";
  if (lasting.length === 0) return count(services.length, "job");
  const desired = sum(({ Desired, Completed = 0 }) => Desired - Completed);
  if (running + desired === 0) return "no tasks";
  const old = sum((service) => oldTasksOf(service).length);
  return `${running} of ${count(desired, "task")}${old ? `, ${old} old` : ""}`;
}

function StackBadge({ services }: { services: Service[] }) {
  const tones = services.map((service) => serviceState(service).tone);
  const worst = (["critical", "warning", "busy", "ok"] as const).find((tone) => tones.includes(tone));
  return <Badge tone={worst ?? "idle"} text={stackText(services)} />;
}

const DeployButton = ({ stack = "" }) => (
  <button class={refusal("deploy") ? "muted" : "primary"} onClick={() => (location.hash = href("deploy", stack))}>
    Deploy a file
  </button>
);

/** The view at #/stacks. */
export function Stacks() {
  const names = new Set([...cluster.services.values()].flatMap((service) => service.Stack || []));
  return (
    <>
      <Heading title="Stacks" about={count(names.size, "stack")}>
        <DeployButton />
      </Heading>
      <Table
        rows={[...names].sort(naturally)}
        id={String}
        empty={
          <Empty command="skep stack deploy -c compose.yaml app">
            A stack holds the services of one Compose file. Deploy one to see its map.
          </Empty>
        }
        columns={{
          Stack: (name) => <a href={href("stacks", name)}>{printable(name)}</a>,
          Running: (name) => <StackBadge services={servicesOf(name)} />,
          "Last deploy": (name) => {
            const deploy = lastDeploy(revisionsOf(name));
            return deploy && <OutcomeBadge deploy={deploy} />;
          },
          Services: (name) => count(servicesOf(name).length, "service"),
          Ports: (name) => (
            <code>
              {servicesOf(name)
                .flatMap((service) => service.Ports ?? [])
                .join(", ")}
            </code>
          ),
        }}
      />
    </>
  );
}

const stopOrStart = (name: string, route: "stop" | "start"): StackRequest => ({
  verb: route === "stop" ? "Stop" : "Start",
  name,
  route,
  command: shell("skep", "stack", route, name),
});

/** The view at #/stacks/NAME. The dialog outlives the stack's last service, so that it can show a later error. */
export function StackView({ name }: { name: string }) {
  const [removing, setRemoving] = useState(false);
  return (
    <>
      <Stack name={name} onRemove={() => setRemoving(true)} />
      {removing && <RemoveStack name={name} onClose={() => setRemoving(false)} />}
    </>
  );
}

function Stack({ name, onRemove }: { name: string; onRemove(): void }) {
  const services = servicesOf(name);
  const version = services.map((service) => service.ID + service.SpecVersion).join();
  const answer = useGet<Inspected<ServiceSpec>[]>(
    `/services?${filters({ label: [`com.docker.stack.namespace=${name}`] })}`,
    { version },
  );
  const history = useHistory(name, version);
  const problems = cluster.status.Problems.filter(({ ID = "" }) => cluster.services.get(ID)?.Stack === name);
  if (services.length === 0 && !answer.error && answer.data?.length !== 0) return <p class="loading">Loading…</p>; // the answer to a first deploy may overtake the watch
  if (services.length === 0) return <Missing what={`stack ${name}`} />;
  return (
    <>
      <Heading title={name} about={<StackBadge services={services} />}>
        <DeployButton stack={name} />
        <StackButton request={stopOrStart(name, services.some(({ Stopped }) => Stopped) ? "start" : "stop")} />
        <button class={refusal("deploy") ? "muted" : "danger"} onClick={onRemove}>
          Remove
        </button>
      </Heading>
      <Problems problems={problems} />
      <Outcome stack={name} history={history.data} shown={problems} />
      <Rollouts services={services} />
      <section>
        <Loaded answer={answer}>{(inspected) => <ServiceMap inspected={inspected} />}</Loaded>
      </section>
      <Section title="Services">
        <ServiceTable services={services} />
      </Section>
      <HttpsNames services={services} />
      <PlacementGroups services={services} />
      <History stack={name} history={history} />
    </>
  );
}
