// Volumes: those of the cluster, with where they are attached, and then each node's own.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Node } from "../api/types";
import { ago, byName, printable } from "../format";
import { Badge, Empty, Heading, Loaded, Section } from "../parts/basics";
import { EachNode, useNodeGet } from "../parts/each_node";
import { Table } from "../parts/lists";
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
  Created: (volume: Volume) => ago(volume.CreatedAt),
};

/** A node's volumes, with the running containers that use them. */
export function NodeVolumes({ node }: { node: Node }) {
  const containers = useNodeGet<Container[]>(node, "/containers/json");
  function users(volume: Volume) {
    const using = containers.data?.filter(({ Mounts }) => Mounts?.some(({ Name }) => Name === volume.Name));
    return containers.error ?? using?.map(({ Names }) => Names[0]?.replace(/^\/|\.\w{25}$/g, "")).join(", "); // without a task's id
  }
  return (
    <Loaded answer={useNodeGet<{ Volumes: Volume[] }>(node, "/volumes")}>
      {({ Volumes }) => (
        <Table
          rows={byName(Volumes.filter((volume) => !volume.ClusterVolume))}
          id={nameOf}
          columns={{ ...COLUMNS, "In use by": users }}
          empty={
            <Empty>
              None here. A service gets one with <code>--mount source=data,target=/data</code>.
            </Empty>
          }
        />
      )}
    </Loaded>
  );
}

const attachment = ({ Node, State, Error, WaitsFor, Users }: Attachment) => (
  <p>
    {Node}: {State} <small>{printable(Error ?? WaitsFor ?? Users?.join(", ") ?? "")}</small>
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
                <Badge tone={Status.Error ? "warning" : "ok"} text={Status.State} /> {printable(Status.Error ?? "")}
              </>
            ),
          Nodes: ({ Status }) => Status?.Attachments.map(attachment),
        }}
      />
    </Section>
  );
}

/** The view at #/volumes. */
export const Volumes = () => (
  <>
    <Heading title="Volumes" about="A cluster volume follows its task. A local one stays on its node." />
    <Loaded answer={useGet<{ Volumes: Volume[] }>("/volumes", { version: cluster.listsVersion })}>
      {({ Volumes }) => <ClusterVolumes volumes={Volumes.filter((volume) => volume.ClusterVolume)} />}
    </Loaded>
    <Standbys />
    <EachNode Part={NodeVolumes} />
  </>
);
