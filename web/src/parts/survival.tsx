// What would stay down if a node died now. The manager works that out, as for the check `survival`.
// SPDX-License-Identifier: Apache-2.0
import { useGetById } from "../api/hooks";
import type { Node } from "../api/types";
import { printable, some } from "../format";
import { Badge, Loaded, Message, Section } from "./basics";

type Forecast = { Losses: { Names: string[]; Why: string }[]; KeepsLeader: boolean; Assumed: string[] };

const useForecast = (node: Node) => useGetById<Forecast>("/skep/v1/survival", "node", node.ID, node.Version);

/** In a few words, for a table. Requires a node that is ready. */
export function Losses({ node }: { node: Node }) {
  const { data, error } = useForecast(node);
  if (error)
    return (
      <span class="muted" title={error}>
        losses unknown
      </span>
    );
  if (!data) return null;
  const names = [...(data.KeepsLeader ? [] : ["the cluster's control"]), ...data.Losses.flatMap(({ Names }) => Names)];
  if (names.length === 0) return <span class="muted">its death would take nothing down</span>;
  return <>its death would take down {printable(some([...new Set(names)], 3))}</>;
}

function sentences({ Losses, KeepsLeader, Assumed }: Forecast): string[] {
  const lines = Losses.map(({ Names, Why }) => `this would stay down: ${some(Names, 10)}, as ${Why}`);
  if (lines.length === 0 && !KeepsLeader)
    lines.push("nothing could be changed or replaced; have three managers that are up");
  if (Assumed.length > 0) lines.push(`its tasks could move only to nodes that have ${some(Assumed, 10)}`);
  return lines;
}

/** With each reason, and what would change it. Requires a node that is ready. */
export const Survival = ({ node }: { node: Node }) => (
  <Section title="If this node dies">
    <Loaded answer={useForecast(node)}>
      {(forecast) => (
        <div class="card choices">
          {sentences(forecast!).map((text) => (
            <p>
              <Message text={text} />
            </p>
          ))}
          {sentences(forecast!).length === 0 && <Badge tone="ok" text="Nothing would stay down." />}
        </div>
      )}
    </Loaded>
  </Section>
);
