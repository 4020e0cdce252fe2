// Shows data that only each node has. The manager forwards the requests, and a node that is down
// doesn't delay the other nodes.
// SPDX-License-Identifier: Apache-2.0
import type { ComponentType } from "preact";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Node } from "../api/types";
import { byName } from "../format";
import { NodeLink, Section } from "./basics";
import { useFirst } from "./lists";

const NODES_ASKED = 5; // leaves one of the browser's connections free

/** Polls `path` at a node. */
export function useNodeGet<T>(node: Node, path: string) {
  const answer = useGet<T>(`/skep/v1/nodes/${node.ID}/engine${path}`, { version: node.State, poll: true });
  return node.State === "down" ? { ...answer, error: `${node.Name} is down` } : answer;
}

/** A section for each node. */
export function EachNode({ Part }: { Part: ComponentType<{ node: Node }> }) {
  const [nodes, more] = useFirst(byName(cluster.nodes.values()), NODES_ASKED);
  return (
    <div class="aligned">
      {nodes.map((node) => (
        <Section key={node.ID} title={<NodeLink id={node.ID} />}>
          <Part node={node} />
        </Section>
      ))}
      {more}
    </div>
  );
}
