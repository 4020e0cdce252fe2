// What is wrong and why, in the manager's words, with the last lines of the task that failed, and the cure.
// SPDX-License-Identifier: Apache-2.0
import { Cure, stackOf } from "../actions/cure";
import type { Problem } from "../api/types";
import { href, Message, Prose } from "./basics";
import { useFirst } from "./lists";
import { LastLines } from "./logs";

const PROBLEMS_SHOWN = 6; // each may ask a node for a log

function addressOf(problem: Problem): string {
  const { Check, Kind, ID = "", Name = "" } = problem;
  if (stackOf(problem)) return href("stacks", ID);
  if (Check === "backups") return href("backups");
  if (Kind === "receiver") return href("");
  const pages = { service: href("services", Name), node: href("nodes", ID), volume: href("volumes") };
  return Kind === "cluster" || Kind === "address" ? href("nodes") : pages[Kind];
}

/** Lists the problems. Renders nothing if there are none. */
export function Problems({ problems }: { problems: Problem[] }) {
  const [shown, more] = useFirst(problems, PROBLEMS_SHOWN);
  if (shown.length === 0) return null;
  return (
    <section class="card problems" aria-label="Problems">
      {shown.map((problem) => (
        <article key={`${problem.Check} ${problem.Topic} ${problem.ID || problem.What}`} class={problem.Level}>
          <h3>
            <a href={addressOf(problem)} title={problem.Level}>
              <Prose text={problem.What} />
            </a>
          </h3>
          <div>
            {problem.Why && (
              <p>
                <Message text={problem.Why} />
              </p>
            )}
            {problem.Task && <LastLines taskId={problem.Task} />}
            <div class="cure">
              <Cure problem={problem} />
            </div>
          </div>
        </article>
      ))}
      {more}
    </section>
  );
}
