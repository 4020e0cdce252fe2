// The addresses that follow the healthy nodes, as `skep address ls` shows them.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Node } from "../api/types";
import { byName, printable } from "../format";
import type { Tone } from "../model";
import { Badge, Failure, Message, NodeLink, Section } from "./basics";
import { Table } from "./lists";

type Address = Record<"Name" | "Address" | "By" | "Former" | "State" | "Problem", string> & { NodeIDs: string[] };

const TONES: Record<string, Tone> = { ok: "ok", failed: "critical" };

/** All addresses, or those that lead to `node`. Renders nothing if there are none. */
export function Addresses({ node }: { node?: Node }) {
  const version = JSON.stringify(cluster.status.Checks.find(({ Name }) => Name === "addresses"));
  const { data = [], error } = useGet<Address[]>("/skep/v1/addresses", { version, poll: true });
  const rows = data.filter(({ NodeIDs }) => !node || NodeIDs.includes(node.ID));
  if (rows.length === 0 && (!error || cluster.lost)) return null; // the banner says why
  return (
    <Section title="Addresses">
      <Failure error={error} />
      <Table
        rows={byName(rows)}
        id={({ Name }) => Name}
        empty={null}
        columns={{
          Name: ({ Name }) => printable(Name),
          Address: ({ Address, By }) => (
            <>
              <code>{printable(Address)}</code> <small>by {printable(By)}</small>
            </>
          ),
          "Leads to": ({ NodeIDs }) => NodeIDs.map((id, index) => [index > 0 && ", ", <NodeLink id={id} />]),
          State: ({ State, Problem, Former }) => (
            <>
              <Badge tone={TONES[State] ?? "busy"} text={State} />{" "}
              {State === "moving" && Former && <small>from {printable(Former)}</small>}
              <div>{Problem && <Message text={Problem} />}</div>
            </>
          ),
        }}
      />
    </Section>
  );
}
