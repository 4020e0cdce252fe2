// Stacks. As in Docker, a stack is only a label that its services share.
// SPDX-License-Identifier: Apache-2.0
import { filters } from "../api/client";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Service, ServiceSpec } from "../api/types";
import { count, naturally, printable } from "../format";
import { serviceState } from "../model";
import { Badge, Empty, Heading, href, Loaded, Missing, Section } from "../parts/basics";
import { Table } from "../parts/lists";
import { ServiceMap } from "../parts/map";
import { Problems } from "../parts/problems";
import { ServiceTable } from "./services";

const servicesOf = (stack: string) => [...cluster.services.values()].filter((service) => service.Stack === stack);

function StackBadge({ services }: { services: Service[] }) {
  const tones = services.map((service) => serviceState(service).tone);
  const worst = (["critical", "warning", "busy", "ok"] as const).find((tone) => tones.includes(tone));
  const sum = (field: "Running" | "Desired") =>
    services.reduce((all, service) => all + (service.Mode.endsWith("job") ? 0 : service[field]), 0);
  return <Badge tone={worst ?? "idle"} text={`${sum("Running")} of ${count(sum("Desired"), "task")}`} />;
}

/** At #/stacks. */
export function Stacks() {
  const names = new Set([...cluster.services.values()].flatMap((service) => service.Stack || []));
  return (
    <>
      <Heading title="Stacks" about={count(names.size, "stack")} />
      <Table
        rows={[...names].sort(naturally)}
        id={String}
        empty={
          <Empty command="docker stack deploy -c compose.yml app">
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

/** At #/stacks/NAME. */
export function StackView({ name }: { name: string }) {
  const services = servicesOf(name);
  const version = services.map((service) => service.ID + service.SpecVersion).join();
  const answer = useGet<Inspected<ServiceSpec>[]>(
    `/services?${filters({ label: [`com.docker.stack.namespace=${name}`] })}`,
    { version },
  );
  if (services.length === 0) return <Missing what={`stack ${name}`} />;
  return (
    <>
      <Heading title={name} about={<StackBadge services={services} />} />
      <Problems problems={cluster.status.Problems.filter(({ ID = "" }) => cluster.services.get(ID)?.Stack === name)} />
      <section>
        <Loaded answer={answer}>{(inspected) => <ServiceMap inspected={inspected} />}</Loaded>
      </section>
      <Section title="Services">
        <ServiceTable services={services} />
      </Section>
    </>
  );
}
