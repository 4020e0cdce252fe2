// The list of nodes, and one node with its tasks, volumes and drivers.
// SPDX-License-Identifier: Apache-2.0
import { Actions } from "../actions/dialog";
import { nodeActions } from "../actions/node";
import { refusal, session } from "../api/client";
import { cluster, knowsTasks, tasksOf } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Node, NodeSpec } from "../api/types";
import { byName, count } from "../format";
import { nodeName, nodeState, problemsOf, roleOf, runs } from "../model";
import { Addresses } from "../parts/addresses";
import { Badge, Empty, Facts, Heading, labelLines, Loaded, Missing, NodeLink, Section, Tabs } from "../parts/basics";
import { DataTable } from "../parts/data";
import { Table, useSearch } from "../parts/lists";
import { NodeLoad } from "../parts/load";
import { Problems } from "../parts/problems";
import { Losses, Survival } from "../parts/survival";
import { TasksAndHistory } from "../parts/tasks";
import { Usage } from "../parts/usage";
import { NodeDrivers } from "./drivers";
import { NodeVolumes } from "./volumes";

type Details = Inspected<NodeSpec> & {
  Description?: { Engine?: { EngineVersion?: string }; Platform?: { Architecture?: string } };
};

/** A user of some stacks sees the nodes, but nothing that depends on other stacks. */
const seesAll = () => !session.login?.Stacks;

const NodeActions = ({ node }: { node: Node }) =>
  seesAll() && (
    <Actions actions={nodeActions(node)} name={nodeName(node.ID)} path={`/nodes/${node.ID}`} role="admin" />
  );

/** The view at #/nodes. */
export function Nodes() {
  const { field, matches } = useSearch("Search nodes");
  return (
    <>
      <Heading
        title="Nodes"
        about={
          !refusal("admin") && (
            <span>
              To add one, run <code>skep swarm join-token worker</code> on a manager.
            </span>
          )
        }
      >
        {field}
      </Heading>
      <section>
        <Table
          rows={byName(cluster.nodes.values()).filter((node) =>
            matches(`${node.Name} ${node.Address} ${nodeState(node).text}`),
          )}
          id={(node) => node.ID}
          empty={<Empty>No node matches. Search for a name, an address or a state.</Empty>}
          columns={{
            Node: (node) => <NodeLink id={node.ID} />,
            State: (node) => <Badge {...nodeState(node)} />,
            Role: (node) => roleOf(node) + (node.Reachability === "unreachable" ? ", unreachable" : ""),
            Running: (node) => (knowsTasks() ? count(tasksOf(node.ID).filter(runs).length, "task") : "not counted"),
            Address: (node) => <code>{node.Address}</code>,
            [seesAll() ? "Load" : "Size"]: (node: Node) => <NodeLoad node={node} />,
            ...(seesAll() && {
              Risk: (node: Node) => node.State === "ready" && <Losses node={node} />,
              Actions: (node: Node) => (
                <div class="controls">
                  <NodeActions node={node} />
                </div>
              ),
            }),
          }}
        />
      </section>
      {seesAll() && <Addresses />}
    </>
  );
}

const Settings = ({ node }: { node: Node }) => (
  <Loaded answer={useGet<Details>(`/nodes/${node.ID}`, { version: node.Version })}>
    {({ ID, Spec, Description }) => (
      <Facts
        facts={{
          ID,
          Availability: Spec.Availability,
          Version: Description?.Engine?.EngineVersion,
          Architecture: Description?.Platform?.Architecture,
          Labels: labelLines(Spec.Labels),
        }}
      />
    )}
  </Loaded>
);

/** The view at #/nodes/ID/TAB. A name works too. */
export function NodeView({ id, tab }: { id: string; tab: string }) {
  const node = cluster.nodes.get(id) ?? [...cluster.nodes.values()].find(({ Name }) => Name === id);
  if (!node) return <Missing what={`node ${id}`} />;
  const about = (
    <>
      <Badge {...nodeState(node)} />
      <span>{roleOf(node)}</span>
      <code>{node.Address}</code>
      <NodeLoad node={node} />
    </>
  );
  const summary = (
    <>
      <Problems problems={problemsOf(node.ID)} />
      {seesAll() && <Usage of="node" id={node.ID} />}
      {node.State === "ready" && seesAll() && <Survival node={node} />}
      {seesAll() && <Addresses node={node} />}
      <TasksAndHistory
        tasks={tasksOf(node.ID)}
        command={`skep node ps ${node.ID}`}
        empty={`No tasks${seesAll() ? "" : " of yours"}. A ready node gets some when a service is created, scaled or restarted.`}
      />
    </>
  );
  const volumes = (
    <>
      <Section title="Data with a copy here">
        <DataTable node={node} />
      </Section>
      {seesAll() && (
        <Section title="All its volumes">
          <NodeVolumes node={node} />
        </Section>
      )}
    </>
  );
  return (
    <>
      <Heading title={nodeName(node.ID)} about={about}>
        <NodeActions node={node} />
      </Heading>
      <Tabs
        base={["nodes", id]}
        current={tab}
        views={{
          summary,
          volumes,
          ...(seesAll() && { drivers: <NodeDrivers node={node} /> }),
          settings: <Settings node={node} />,
        }}
      />
    </>
  );
}
