// Each body of data that the managers know, with its copies (docs/internals/data.md). It needs no answer from a node,
// so it also tells where the data of a dead one is.
// SPDX-License-Identifier: Apache-2.0
import { call, session } from "../api/client";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Node } from "../api/types";
import { byName, printable } from "../format";
import type { State } from "../model";
import { Age, Badge, Empty, href, Loaded, NodeLink, ServiceNames } from "./basics";
import { Table } from "./lists";

type Place = { Node: string; Hostname: string };
type Copy = Place & { State: keyof typeof COPY_NAMES };
export type Data = Place & {
  ID: string;
  Name: string;
  State: "expected" | "confirmed" | "lost" | "removed";
  Shared: boolean;
  Unwritten: boolean;
  Services: string[];
  Copies: Copy[];
};
type Saved = { Name: string; Kind: string; Node: string; CopiedAt: string };

export const COPY_NAMES = { incoming: "incoming copy", standby: "standby copy", spare: "spare copy" };

/** All the data that the user may see. */
export const useData = () => useGet<Data[]>("/skep/v1/volume-records?all=1", { version: cluster.listsVersion });

const Where = ({ Node, Hostname }: Place) =>
  cluster.nodes.has(Node) ? <NodeLink id={Node} /> : <>{printable(Hostname)} (not in the cluster)</>;

function trouble({ State, Node, Shared }: Data): State | undefined {
  if (State === "removed") return { tone: "idle", text: "removed" };
  if (State === "lost") return { tone: "critical", text: "lost" };
  if (cluster.nodes.get(Node)?.State === "down" && !Shared) return { tone: "critical", text: "out of reach" };
  if (State === "expected") return { tone: "busy", text: "not made yet" };
}

function MainCopy(data: Data) {
  const state = trouble(data);
  return (
    <>
      {data.Shared ? "a share, used on " : "on "}
      <Where {...data} /> {state && <Badge {...state} />}
    </>
  );
}

function otherCopies({ Name, Node, Shared, Unwritten, Copies }: Data, saved?: Saved[]) {
  const isOfIt = (one: Saved) => one.Name === Name && (Shared ? one.Kind === "shared" : one.Node === Node);
  const savedAt = saved?.find(isOfIt)?.CopiedAt;
  const nothing = Unwritten ? "no task has written to it" : saved ? "no other copy" : "none on another node";
  if (Copies.length === 0 && !savedAt) return <span class="muted">{nothing}</span>;
  return (
    <>
      {Copies.map((copy) => (
        <div>
          {COPY_NAMES[copy.State]} on <Where {...copy} />
        </div>
      ))}
      {savedAt && (
        <div>
          <a href={href("backups")}>backup</a> <Age time={savedAt} />
        </div>
      )}
    </>
  );
}

/** The data that `wanted` accepts by its name. With `node`, only what has any copy there. */
export function DataTable({ node, wanted = () => true }: { node?: Node; wanted?: (name: string) => boolean }) {
  const saved = useGet<Saved[] | undefined>("/skep/v1/backups/volumes", {
    version: JSON.stringify([cluster.listsVersion, cluster.status.Checks.find(({ Name }) => Name === "backups")]),
    get: async (path) => (session.login?.Stacks ? undefined : call("GET", path)), // backups are the whole cluster's
  });
  const { data, error } = useData();
  const isShown = (one: Data) =>
    wanted(one.Name) && (!node || [one, ...one.Copies].some(({ Node }) => Node === node.ID));
  return (
    <Loaded answer={{ data, error: error ?? saved.error }}>
      {(all) => (
        <Table
          rows={byName(all.filter(isShown)).sort((a, b) => Number(!trouble(a)) - Number(!trouble(b)))}
          id={({ ID }) => ID}
          empty={<Empty>None found. Data appears here once a service mounts a volume or a folder.</Empty>}
          columns={{
            "Volume or folder": ({ Name }) => printable(Name),
            Services: ({ Services }) => <ServiceNames names={Services} />,
            "Main copy": MainCopy,
            "Other copies": (one) => otherCopies(one, saved.data),
          }}
        />
      )}
    </Loaded>
  );
}
