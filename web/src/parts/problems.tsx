// What is wrong and why, in the manager's words, with the last lines of the task that failed.
// SPDX-License-Identifier: Apache-2.0
import type { Problem } from "../api/types";
import { printable } from "../format";
import { href, Message } from "./basics";
import { useFirst } from "./lists";
import { LastLines } from "./logs";

const PROBLEMS_SHOWN = 6; // each may ask a node for a log

function addressOf({ Check, Kind, ID = "", Name = "" }: Problem): string {
  if (Check === "backups") return href("backups");
  if (Kind === "receiver") return href("");
  const pages = { service: href("services", Name), node: href("nodes", ID), volume: href("volumes") };
  return Kind === "cluster" ? href("nodes") : pages[Kind];
}

/** Lists the problems. Renders nothing if there are none. */
export function Problems({ problems }: { problems: Problem[] }) {
  const [shown, more] = useFirst(problems, PROBLEMS_SHOWN);
  if (shown.length === 0) return null;
  return (
    <section class="card problems" aria-label="Problems">
      {shown.map((problem) => (
        <article key={`${problem.Check} ${problem.ID || problem.What}`} class={problem.Level}>
          <h3>
            <a href={addressOf(problem)} title={problem.Level}>
              {printable(problem.What)}
            </a>
          </h3>
          <div>
            {problem.Why && (
              <p>
                <Message text={problem.Why} />
              </p>
            )}
            {problem.Task && <LastLines taskId={problem.Task} />}
          </div>
        </article>
      ))}
      {more}
    </section>
  );
}
