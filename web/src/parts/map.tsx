// A map of what uses what: ports on the left, services in the middle, and on the right what they attach or mount.
//
// Each column spreads its boxes evenly over the same height, so the lines between them need no measuring. Pointing at
// a service, or focusing it, fades what it doesn't use.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Service, ServiceSpec, TaskSpec } from "../api/types";
import { byName, printable } from "../format";
import { colourOf, serviceState } from "../model";
import { Badge, Loaded, ServiceLink } from "./basics";
import { useFirst } from "./lists";

const SERVICES_SHOWN = 20;

type Network = { Id: string; Name: string };
type Use = { kind: string; name: string };
/** A box of an outer column. `users` are the rows of the services that use it. */
type Box = Use & { users: number[] };

function usesOf({ ContainerSpec: container, Networks }: TaskSpec, networks: Network[]): Use[] {
  const networkName = (id: string) => networks.find((network) => network.Id === id)?.Name ?? id;
  return [
    ...(Networks ?? []).map(({ Target }) => ({ kind: "network", name: networkName(Target) })),
    ...(container.Mounts ?? []).flatMap(({ Type, Source }) => (Source ? [{ kind: Type, name: Source }] : [])),
    ...(container.Secrets ?? []).map(({ SecretName }) => ({ kind: "secret", name: SecretName })),
    ...(container.Configs ?? []).map(({ ConfigName }) => ({ kind: "config", name: ConfigName })),
  ];
}

/** Puts each box near its users, so that few lines cross. */
function boxesOf(usesByRow: Use[][]): Box[] {
  const boxes = new Map<string, Box>();
  for (const [row, uses] of usesByRow.entries()) {
    for (const use of uses) {
      const key = `${use.kind} ${use.name}`;
      boxes.set(key, { ...use, users: [...(boxes.get(key)?.users ?? []), row] });
    }
  }
  const middle = ({ users }: Box) => users.reduce((sum, row) => sum + row) / users.length;
  return [...boxes.values()].sort((a, b) => middle(a) - middle(b));
}

function Side({ side, boxes, services, chosen }: { side: string; boxes: Box[]; services: Service[]; chosen?: number }) {
  const opacity = (rows: number[]) => (chosen === undefined || rows.includes(chosen) ? 1 : 0.2);
  function line(row: number, index: number) {
    const from = (row + 0.5) / services.length;
    const to = (index + 0.5) / boxes.length;
    return (
      <path d={`M0 ${from}C.5 ${from} .5 ${to} 1 ${to}`} style={colourOf(services[row]!.ID)} opacity={opacity([row])} />
    );
  }
  return (
    <div class={`side ${side}`}>
      <svg viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">
        {boxes.map(({ users }, index) => users.map((row) => line(row, index)))}
      </svg>
      <ul>
        {boxes.map(({ kind, name, users }) => (
          <li
            style={{ opacity: opacity(users) }}
            title={`${name}, used by ${users.map((row) => services[row]!.Name).join(", ")}`}
          >
            <small>{kind}</small>
            <span>{printable(name)}</span>
          </li>
        ))}
      </ul>
    </div>
  );
}

/** Services that were removed since they were inspected are left out. */
export function ServiceMap({ inspected }: { inspected: Inspected<ServiceSpec>[] }) {
  const templates = new Map(inspected.map(({ ID, Spec }) => [ID, Spec.TaskTemplate]));
  const [services, more] = useFirst(
    byName(inspected.flatMap(({ ID }) => cluster.services.get(ID) ?? [])),
    SERVICES_SHOWN,
  );
  const [chosen, choose] = useState<number>();
  const ports = boxesOf(services.map(({ Ports = [] }) => Ports.map((name) => ({ kind: "port", name }))));
  const uses = (networks: Network[]) => boxesOf(services.map(({ ID }) => usesOf(templates.get(ID)!, networks)));
  return (
    <Loaded answer={useGet<Network[]>("/networks", { version: cluster.listsVersion })}>
      {(networks) => (
        <div class="card">
          <div class="map">
            <Side side="left" boxes={ports} services={services} chosen={chosen} />
            <ul onMouseLeave={() => choose(undefined)} onFocusOut={() => choose(undefined)}>
              {services.map((service, row) => (
                <li onMouseEnter={() => choose(row)} onFocusIn={() => choose(row)}>
                  <ServiceLink service={service} />
                  <Badge {...serviceState(service)} />
                </li>
              ))}
            </ul>
            <Side side="right" boxes={uses(networks)} services={services} chosen={chosen} />
          </div>
          {more}
        </div>
      )}
    </Loaded>
  );
}
