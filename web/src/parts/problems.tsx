// What is wrong and why, in the manager's words, with the last lines of the task that failed.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Inspected, Problem, ServiceSpec } from "../api/types";
import { printable, resources } from "../format";
import { href, Message } from "./basics";
import { useFirst } from "./lists";
import { LastLines } from "./logs";

const PROBLEMS_SHOWN = 6; // each may ask a node for a log

function addressOf({ Kind, ID = "", Name = "" }: Problem): string {
  return { service: href("services", Name), node: href("nodes", ID), volume: href("volumes"), cluster: href("nodes") }[
    Kind
  ];
}

/** The API keeps Docker's wording, which scripts match. */
const plainly = (why: string) => why.replace(/^task: non-zero exit \((\d+)\)/, "its program ended with exit code $1");

/** What a service asks of a node. The scheduler says only which kind of demand isn't met. */
function Demands({ serviceId }: { serviceId: string }) {
  const version = cluster.services.get(serviceId)?.SpecVersion;
  const { data, error } = useGet<Inspected<ServiceSpec>>(`/services/${serviceId}`, { version });
  if (error) return <p class="muted">Its settings can't be read: {printable(error)}</p>;
  const { Placement, Resources } = data?.Spec.TaskTemplate ?? {};
  const demands = [...(Placement?.Constraints ?? []), resources(Resources?.Reservations)].filter(Boolean).join(", ");
  return demands ? (
    <p class="muted">
      Each task needs <code>{printable(demands)}</code>.
    </p>
  ) : null;
}

/** Nothing if there are none. */
export function Problems({ problems }: { problems: Problem[] }) {
  const [shown, more] = useFirst(problems, PROBLEMS_SHOWN);
  if (shown.length === 0) return null;
  return (
    <section class="card problems" aria-label="Problems">
      {shown.map((problem) => (
        <article key={`${problem.Check} ${problem.ID}`} class={problem.Level}>
          <h3>
            <a href={addressOf(problem)} title={problem.Level}>
              {printable(problem.What)}
            </a>
          </h3>
          <div>
            {problem.Why && (
              <p>
                <Message text={plainly(problem.Why)} />
              </p>
            )}
            {/constraints|insufficient resources/.test(problem.Why ?? "") && problem.Kind === "service" && (
              <Demands serviceId={problem.ID!} />
            )}
            {problem.Task && <LastLines taskId={problem.Task} />}
          </div>
        </article>
      ))}
      {more}
    </section>
  );
}
