// An update or a rollback as it goes: how many old and new tasks there are.
// SPDX-License-Identifier: Apache-2.0
import { knowsTasks, tasksOf } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Service } from "../api/types";
import { ago, byName, imageName, sentence } from "../format";
import { isJob, isRolling, isWanted, newestFirst, runs, taskName } from "../model";
import { Badge, ServiceLink } from "./basics";
import { useFirst } from "./lists";

const ROLLOUTS_SHOWN = 3;
const CAUSE_AGE_MS_MAX = 60_000; // a failure from longer before a rollback explains nothing
const PHRASES: Record<string, string> = {
  updating: "is updating to",
  paused: "has paused its update to",
  rollback_started: "is rolling back to",
  rollback_paused: "has paused its rollback to",
  rollback_completed: "was rolled back to",
};

/** Shows when a rollback happened, and its cause if the failed task is still listed. */
function RolledBack({ service: { ID, SpecVersion } }: { service: Service }) {
  const { data, error } = useGet<{ UpdateStatus?: { StartedAt?: string } }>(`/services/${ID}`, {
    version: SpecVersion,
  });
  const start = data?.UpdateStatus?.StartedAt;
  if (!start) return <>{error && sentence(error)}</>;
  const [failed] = tasksOf(ID)
    .filter((task) => task.Outdated && task.Error && Date.parse(start) - Date.parse(task.Since) < CAUSE_AGE_MS_MAX)
    .sort(newestFirst);
  return <>{sentence(ago(start) + (failed ? `, after ${taskName(failed)} failed: ${failed.Error}` : ""))}</>;
}

/** Shows a service's update or rollback. Renders nothing for a job or a finished update. */
export function Rollout({ service }: { service: Service }) {
  const { State = "", Stage, Message } = service.Update ?? {};
  if (!PHRASES[State] || isJob(service)) return null;
  const tasks = tasksOf(service.ID).filter(isWanted);
  const fresh = tasks.filter((task) => !task.Outdated);
  const running = fresh.filter(runs).length;
  // An ordinary update needs no message beside its progress bar.
  const isPlain = knowsTasks() && isRolling(service) && !Stage;
  const shares = [
    ["ok", running, "new"],
    ["busy", fresh.length - running, "starting"],
    ["idle", tasks.length - fresh.length, "old"],
  ] as const;
  return (
    <section class="card rollout">
      <p>
        <ServiceLink service={service} /> {PHRASES[State]} <code>{imageName(service.Image)}</code>
      </p>
      {State !== "rollback_completed" && knowsTasks() && (
        <>
          <p class="about">
            {shares.map(([tone, number, word]) => (
              <Badge tone={tone} text={`${number} ${word}`} />
            ))}
          </p>
          <div class="bar">
            {shares.map(([tone, number]) => (
              <span class={tone} style={{ flexGrow: number }} />
            ))}
          </div>
        </>
      )}
      {Message && !isPlain && (
        <p class="muted">{State === "rollback_completed" ? <RolledBack service={service} /> : sentence(Message)}</p>
      )}
    </section>
  );
}

/** The updates and rollbacks that are under way among these services. */
export function Rollouts({ services }: { services: Service[] }) {
  const [rolling, more] = useFirst(byName(services.filter(isRolling)), ROLLOUTS_SHOWN);
  return (
    <>
      {rolling.map((service) => (
        <Rollout key={service.ID} service={service} />
      ))}
      {more}
    </>
  );
}
