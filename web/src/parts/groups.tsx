// Placement groups: which services stay on one node, where that is, and why.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Service } from "../api/types";
import { printable } from "../format";
import { Failure, href, Message, Section } from "./basics";
import { Table } from "./lists";

interface Group {
  Services: string[];
  Reasons: { Text: string; Services: string[] }[];
  Node: string;
  HasData: boolean;
  Problem: string;
}

/** The groups that have one of these services. Renders nothing if there are none. */
export function PlacementGroups({ services }: { services: Service[] }) {
  const { data = [], error } = useGet<Group[]>("/skep/v1/placement-groups", {
    version: cluster.services.size,
    poll: true,
  });
  const names = new Set(services.map(({ Name }) => Name));
  const groups = data.filter(({ Services }) => Services.some((name) => names.has(name)));
  if (groups.length === 0 && (!error || !cluster.status.Leader || cluster.lost)) return null; // the banner says why
  return (
    <Section title="Placement groups">
      <Failure error={error} />
      <Table
        rows={groups}
        id={({ Services }) => Services.join()}
        step={10}
        empty={null}
        columns={{
          Services: ({ Services }) =>
            Services.map((name, index) => [index > 0 && ", ", <a href={href("services", name)}>{name}</a>]),
          Node: ({ Node, HasData }) => (
            <>
              {Node ? <a href={href("nodes", Node)}>{printable(Node)}</a> : "none yet"}{" "}
              <small>{HasData ? "stays with its data" : "moves if the node fails"}</small>
            </>
          ),
          Why: ({ Services, Reasons, Problem }) => (
            <>
              {Reasons.map(({ Text, Services: some }) => (
                <div>
                  <Message text={`${some.length < Services.length ? some.join(", ") : "they"} ${Text}`} />
                </div>
              ))}
              <Failure error={Problem} />
            </>
          ),
        }}
      />
    </Section>
  );
}
