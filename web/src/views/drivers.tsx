// The view of each node's drivers, with the reason if a driver isn't serving.
// SPDX-License-Identifier: Apache-2.0
import { useGet } from "../api/hooks";
import type { Node } from "../api/types";
import { count, printable } from "../format";
import { Badge, Empty, Heading, Loaded } from "../parts/basics";
import { EachNode, useNodeGet } from "../parts/each_node";
import { Table } from "../parts/lists";

type Condition = { state: string; reason: string };
type Driver = Condition & { name: string; version: string; interfaces: string[]; probe: Condition; restarts: number };
type Reported = { Description?: { Engine?: { Plugins?: { Type: string; Name: string }[] } } };

function state(driver: Driver) {
  if (driver.state !== "serving") return <Badge tone="critical" text={driver.state} />;
  return <Badge tone={driver.probe.state === "ready" ? "ok" : "warning"} text={driver.probe.state.replace("_", " ")} />;
}

/** A node's drivers, as `skep plugin ls` shows them. */
const Plugins = ({ node }: { node: Node }) => (
  <Loaded answer={useNodeGet<{ plugins: Driver[]; lb: { used: string | null } }>(node, "/skep/v1/plugins")}>
    {({ plugins, lb }) => (
      <Table
        rows={plugins}
        id={(driver) => driver.name}
        empty={<Empty>This node has no drivers, so it can't run tasks. Name them in its skepd.toml.</Empty>}
        columns={{
          Driver: (driver) => (
            <>
              {driver.name} <small>{driver.version}</small>
            </>
          ),
          State: state,
          Kind: (driver) =>
            driver.interfaces.flatMap((name) => /^skep\.(?!base)(\w+)\//.exec(name)?.[1] ?? []).join(", "),
          Details: ({ name, reason, probe, restarts }) =>
            printable(
              [
                name === lb.used && "the balancer in use",
                restarts && count(restarts, "restart"),
                reason || probe.reason,
              ]
                .filter(Boolean)
                .join("; "),
            ),
        }}
      />
    )}
  </Loaded>
);

/** A node's drivers, and the names that `network create -d` accepts there. */
export function NodeDrivers({ node }: { node: Node }) {
  const answer = useGet<Reported>(`/nodes/${node.ID}`, { version: node.Version });
  const reported = answer.data?.Description?.Engine?.Plugins ?? [];
  const names = reported.filter(({ Type }) => Type === "Network").map(({ Name }) => Name);
  return (
    <>
      <Plugins node={node} />
      {names.length > 0 && <p>Network drivers by name: {printable(names.join(", "))}</p>}
    </>
  );
}

/** The view at #/drivers. */
export const Drivers = () => (
  <>
    <Heading title="Drivers" about="They run each node's containers, networks and volumes." />
    <EachNode Part={NodeDrivers} />
  </>
);
