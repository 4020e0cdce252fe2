// The drivers of the whole cluster, and those of each node with their lines.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { refusal } from "../api/client";
import { useGet, type Answer } from "../api/hooks";
import type { Node } from "../api/types";
import { count, moment, printable, some } from "../format";
import type { Tone } from "../model";
import { Badge, Empty, Failure, Heading, Loaded, Prose } from "../parts/basics";
import { EachNode, useNodeGet } from "../parts/each_node";
import { Table } from "../parts/lists";

type Condition = { state: string; reason: string };
type Driver = Condition & { name: string; version: string; interfaces: string[]; probe: Condition; restarts: number };
type Line = { time: string; level: string; text: string };
/** What some nodes agree on. `Nodes` names only the first few. */
type Group = Record<"Name" | "Version" | "Source" | "Health" | "Reason", string> & {
  InUse: boolean;
  IsOnAll: boolean;
  Count: number;
  Nodes: string[];
};
type Reported = { Description?: { Engine?: { Plugins?: { Type: string; Name: string }[] } } };

const LINES_SHOWN = 50;
const TONES: Record<string, Tone> = { ready: "ok", failing: "critical", failed: "critical", unavailable: "idle", declined: "idle" };

/** The manager's verdict, in the summary and for each node. It knows which drivers a node can do without. */
const state = (health = "not reported yet") => <Badge tone={TONES[health] ?? "warning"} text={health} />;

/** What `skep plugin ls` shows on a manager. */
const Summary = () => (
  <Loaded answer={useGet<Group[]>("/skep/v1/drivers", { poll: true })}>
    {(groups) => (
      <Table
        rows={groups}
        id={(group) => JSON.stringify(group)}
        empty={<Empty>No node has reported its drivers yet.</Empty>}
        columns={{
          Driver: ({ Name, Version }) => (
            <>
              {printable(Name)} <small>{printable(Version)}</small>
            </>
          ),
          State: ({ Health }) => state(Health),
          Nodes: ({ IsOnAll, Count, Nodes }) => (IsOnAll ? "all" : printable(some(Nodes, Nodes.length, Count))),
          Source: (group) => group.Source,
          Details: ({ InUse, Reason }) => <Prose text={Reason || (InUse ? "the balancer in use" : "")} />,
        }}
      />
    )}
  </Loaded>
);

/** A driver's latest lines on a node. */
const Lines = ({ node, name }: { node: Node; name: string }) => (
  <Loaded answer={useNodeGet<Line[]>(node, `/skep/v1/plugins/${encodeURIComponent(name)}/logs`)}>
    {(lines) => (
      <pre class="console">
        {lines
          .slice(-LINES_SHOWN)
          .map(({ time, level, text }) => printable(`${moment(time)} ${level}: ${text}`))
          .join("\n") || printable(`${name} has written nothing.`)}
      </pre>
    )}
  </Loaded>
);

type PluginsProps = { node: Node; verdicts: Answer<Group[]>; showLines: (name: string) => void };

/** A node's drivers, as `skep --node NODE plugin ls` lists them. */
const Plugins = ({ node, verdicts, showLines }: PluginsProps) => (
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
          State: ({ name }) => verdicts.data && state(verdicts.data.find(({ Name }) => Name === name)?.Health),
          Kind: (driver) =>
            driver.interfaces.flatMap((name) => /^skep\.(?!base)(\w+)\//.exec(name)?.[1] ?? []).join(", "),
          Details: ({ name, state, reason, probe, restarts }) => (
            <Prose
              text={[
                name === lb.used && "the balancer in use",
                state !== "serving" && state,
                restarts && count(restarts, "restart"),
                reason || probe.reason,
              ]
                .filter(Boolean)
                .join("; ")}
            />
          ),
          ...(!refusal("admin") && {
            Log: ({ name }: Driver) => <button onClick={() => showLines(name)}>Show</button>,
          }),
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
  const verdicts = useGet<Group[]>(`/skep/v1/drivers?node=${node.ID}`, { version: node.Version });
  const [logged, setLogged] = useState("");
  return (
    <>
      <Failure error={verdicts.error} />
      <Plugins node={node} verdicts={verdicts} showLines={(name) => setLogged(name === logged ? "" : name)} />
      {logged && <Lines key={logged} node={node} name={logged} />}
      {names.length > 0 && <p>Network drivers by name: {printable(names.join(", "))}</p>}
    </>
  );
}

/** The view at #/drivers. */
export const Drivers = () => (
  <>
    <Heading title="Drivers" about="They run each node's containers, networks and volumes." />
    <Summary />
    <EachNode Part={NodeDrivers} />
  </>
);
