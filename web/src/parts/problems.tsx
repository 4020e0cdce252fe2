// What is wrong and why, in the manager's words, with the last lines of the task that failed.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Problem, ServiceSpec, TaskSpec } from "../api/types";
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

/** A cause names only the kind of setting that is involved. These find its value. */
const SETTINGS: { cause: RegExp; words: string; of(template: TaskSpec): string | undefined }[] = [
  {
    cause: /unhealthy|health check/,
    words: "The check is",
    of: ({ ContainerSpec }) => ContainerSpec.Healthcheck?.Test?.slice(1).join(" "),
  },
  {
    cause: /lack of memory/,
    words: "The limit is",
    of: ({ Resources }) => resources({ MemoryBytes: Resources?.Limits?.MemoryBytes }),
  },
  {
    cause: /constraints|insufficient resources/,
    words: "Each task needs",
    of: ({ Placement, Resources }) =>
      [...(Placement?.Constraints ?? []), resources(Resources?.Reservations)].filter(Boolean).join(", "),
  },
];

/** That of the failed task, if there is one: the service may have been rolled back since. */
function Setting({ problem: { ID = "", Task }, words, of }: { problem: Problem } & (typeof SETTINGS)[number]) {
  const version = cluster.services.get(ID)?.SpecVersion;
  const path = Task ? `/tasks/${Task}` : `/services/${ID}`;
  const { data, error } = useGet<{ Spec: ServiceSpec | TaskSpec }>(path, { version });
  if (error) return <p class="muted">Its settings can't be read: {printable(error)}</p>;
  const value = data && of("TaskTemplate" in data.Spec ? data.Spec.TaskTemplate : data.Spec);
  return value ? (
    <p class="muted">
      {words} <code>{printable(value)}</code>.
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
                <Message text={problem.Why} />
              </p>
            )}
            {SETTINGS.map(
              (setting) =>
                problem.Kind === "service" &&
                setting.cause.test(problem.Why ?? "") && <Setting problem={problem} {...setting} />,
            )}
            {problem.Task && <LastLines taskId={problem.Task} />}
          </div>
        </article>
      ))}
      {more}
    </section>
  );
}
