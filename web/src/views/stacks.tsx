// The list of stacks, and one stack with its map and its history. As in Docker, a label says which services belong to it.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { RemoveStack } from "../actions/remove_stack";
import { StackDialog, stackPath, type StackRequest } from "../actions/stack";
import { filters, refusal } from "../api/client";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Service, ServiceSpec } from "../api/types";
import { ago, count, naturally, printable, shell } from "../format";
import { isJob, serviceState } from "../model";
import { Badge, Empty, Heading, href, Loaded, Missing, Section } from "../parts/basics";
import { PlacementGroups } from "../parts/groups";
import { HttpsNames } from "../parts/https";
import { Table } from "../parts/lists";
import { ServiceMap } from "../parts/map";
import { Problems } from "../parts/problems";
import { Rollouts } from "../parts/rollout";
import { ServiceTable } from "./services";

type Revision = { Revision: number; CreatedAt: string; User: string; Reason: string; Changed: string[]; Outcome: string; Why: string; Kept: string[]; Requests: number; Failures: number };

const servicesOf = (stack: string) => [...cluster.services.values()].filter((service) => service.Stack === stack);

function StackBadge({ services }: { services: Service[] }) {
  const tones = services.map((service) => serviceState(service).tone);
  const worst = (["critical", "warning", "busy", "ok"] as const).find((tone) => tones.includes(tone));
  const sum = (field: "Running" | "Desired" | "Completed") =>
    services.reduce((all, service) => all + (isJob(service) ? 0 : (service[field] ?? 0)), 0);
  return <Badge tone={worst ?? "idle"} text={`${sum("Running")} of ${count(sum("Desired") - sum("Completed"), "task")}`} />;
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

const rollback = (name: string, to: string): StackRequest => ({
  verb: `Roll back to ${to}`,
  name,
  route: "rollback",
  query: { to },
  command: shell("skep", "stack", "rollback", "--detach", "--to", to, name),
});

/** A stack's revisions. A rollback to the newest revision undoes changes made by hand. */
function History({ name, version }: { name: string; version: string }) {
  const [request, setRequest] = useState<StackRequest>();
  function closed(done: boolean) {
    setRequest(undefined);
    if (done) scrollTo(0, 0); // to the progress
  }
  return (
    <Section title="History">
      <Loaded answer={useGet<Revision[]>(stackPath(name, "history"), { version })}>
        {(revisions) => (
          <Table
            rows={[...revisions].reverse()}
            id={({ Revision }) => String(Revision)}
            empty={
              <Empty>
                The history begins with a deploy from this page, or with <code>skep stack deploy</code>.
              </Empty>
            }
            columns={{
              Revision: ({ Revision, Reason }) => (
                <>
                  {Revision} <small>{Reason}</small>
                </>
              ),
              When: ({ CreatedAt }) => <time title={CreatedAt}>{ago(CreatedAt)}</time>,
              Who: ({ User }) => printable(User),
              Changed: ({ Changed }) => Changed.join(", "),
              Outcome: ({ Outcome, Why, Kept }) => (
                <>
                  {Outcome} <small>{printable(Why)}{Kept.length > 0 && `; ${Kept.join(" and ")} kept the new image`}</small>
                </>
              ),
              Requests: ({ Requests, Failures }) => (Requests > 0 ? `${Requests}, ${Failures} failed` : ""),
              Actions: ({ Revision }) => (
                <button class={refusal("deploy") && "muted"} onClick={() => setRequest(rollback(name, `${Revision}`))}>
                  Roll back to {Revision}
                </button>
              ),
            }}
          />
        )}
      </Loaded>
      {request && <StackDialog request={request} onClose={closed} />}
    </Section>
  );
}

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
  if (services.length === 0 && !answer.error && answer.data?.length !== 0) return <p class="loading">Loading…</p>; // the answer to a first deploy may overtake the watch
  if (services.length === 0) return <Missing what={`stack ${name}`} />;
  return (
    <>
      <Heading title={name} about={<StackBadge services={services} />}>
        <DeployButton stack={name} />
        <button class={refusal("deploy") ? "muted" : "danger"} onClick={onRemove}>
          Remove
        </button>
      </Heading>
      <Problems problems={cluster.status.Problems.filter(({ ID = "" }) => cluster.services.get(ID)?.Stack === name)} />
      <Rollouts services={services} />
      <section>
        <Loaded answer={answer}>{(inspected) => <ServiceMap inspected={inspected} />}</Loaded>
      </section>
      <Section title="Services">
        <ServiceTable services={services} />
      </Section>
      <HttpsNames services={services} />
      <PlacementGroups services={services} />
      <History name={name} version={version} />
    </>
  );
}
