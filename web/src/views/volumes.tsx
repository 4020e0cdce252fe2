// Volumes: all data with its copies, the cluster volumes with where they are attached, and then each node's own list.
// SPDX-License-Identifier: Apache-2.0
import { session } from "../api/client";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Node } from "../api/types";
import { byName, printable } from "../format";
import { Age, Badge, Empty, Heading, Loaded, Message, Prose, Section } from "../parts/basics";
import { COPY_NAMES, DataTable, useData } from "../parts/data";
import { EachNode, useNodeGet } from "../parts/each_node";
import { Table, useSearch } from "../parts/lists";
import { Standbys } from "./standbys";

type Attachment = { Node: string; State: string; Error?: string; WaitsFor?: string; Users?: string[] };
type Volume = {
  Name: string;
  Driver: string;
  CreatedAt: string;
  ClusterVolume?: object;
  Status?: { State: string; Error?: string; Attachments: Attachment[] };
};
type Container = { Names: string[]; Mounts?: { Name?: string }[] };

const nameOf = (volume: Volume) => printable(volume.Name);
const COLUMNS = {
  Volume: nameOf,
  Driver: (volume: Volume) => volume.Driver,
  Created: (volume: Volume) => <Age time={volume.CreatedAt} />,
};

/** A node's volumes, with the running containers that use them. Not for a user of some stacks. */
export function NodeVolumes({ node }: { node: Node }) {
  const containers = useNodeGet<Container[]>(node, "/containers/json");
  const { data = [] } = useData();
  function users(volume: Volume) {
    for (const { Name, Hostname, Copies } of data) {
      const copy = Name === volume.Name && Copies.find(({ Node }) => Node === node.ID);
      if (copy) return <span class="muted">{printable(`${COPY_NAMES[copy.State]} of the data on ${Hostname}`)}</span>;
    }
    const using = containers.data?.filter(({ Mounts }) => Mounts?.some(({ Name }) => Name === volume.Name));
    if (containers.error) return <span title={containers.error}>its users are unknown</span>;
    return using?.map(({ Names }) => Names[0]?.replace(/^\/|\.\w{25}$/g, "")).join(", "); // without a task's id
  }
  return (
    <Loaded answer={useNodeGet<{ Volumes: Volume[] }>(node, "/volumes")}>
      {({ Volumes }) => (
        <Table
          rows={byName(Volumes.filter((volume) => !volume.ClusterVolume))}
          id={nameOf}
          columns={{ ...COLUMNS, "In use by": users }}
          empty={<Empty>This node has no volumes.</Empty>}
        />
      )}
    </Loaded>
  );
}

const attachment = ({ Node, State, Error, WaitsFor, Users }: Attachment) => (
  <p>
    {Node}: {State}{" "}
    <small>
      <Prose text={Error ?? WaitsFor ?? Users?.join(", ") ?? ""} />
    </small>
  </p>
);

function ClusterVolumes({ volumes }: { volumes: Volume[] }) {
  if (volumes.length === 0) return null;
  return (
    <Section title="Cluster volumes">
      <Table
        rows={byName(volumes)}
        id={nameOf}
        empty={null}
        columns={{
          ...COLUMNS,
          State: ({ Status }) =>
            Status && (
              <>
                <Badge tone={Status.Error ? "warning" : "ok"} text={Status.State} />
                <div>{Status.Error && <Message text={Status.Error} />}</div>
              </>
            ),
          Nodes: ({ Status }) => Status?.Attachments.map(attachment),
        }}
      />
    </Section>
  );
}

/** The view at #/volumes. */
export function Volumes() {
  const { field, matches } = useSearch("Search data");
  return (
    <>
      <Heading title="Volumes" about="A cluster volume follows its task. A local one stays on its node.">
        {field}
      </Heading>
      <Standbys />
      <Section title="Data and its copies">
        <DataTable wanted={matches} />
      </Section>
      <Loaded answer={useGet<{ Volumes: Volume[] }>("/volumes", { version: cluster.listsVersion })}>
        {({ Volumes }) => <ClusterVolumes volumes={Volumes.filter((volume) => volume.ClusterVolume)} />}
      </Loaded>
      {!session.login?.Stacks && <EachNode Part={NodeVolumes} />}
    </>
  );
}
