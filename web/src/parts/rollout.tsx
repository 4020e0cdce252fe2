// An update or a rollback as it goes: how many old and new tasks there are.
// SPDX-License-Identifier: Apache-2.0
import { tasksOf } from "../api/cluster";
import type { Service } from "../api/types";
import { imageName, sentence } from "../format";
import { isRolling, isWanted, runs } from "../model";
import { Badge, ServiceLink } from "./basics";

const PHRASES: Record<string, string> = {
  updating: "is updating to",
  paused: "has paused its update to",
  rollback_started: "is rolling back to",
  rollback_paused: "has paused its rollback to",
  rollback_completed: "was rolled back to",
};

/** Nothing after an update that went well. */
export function Rollout({ service }: { service: Service }) {
  const { State = "", Message } = service.Update ?? {};
  if (!PHRASES[State]) return null;
  const tasks = tasksOf(service.ID).filter(isWanted);
  const fresh = tasks.filter((task) => !task.Outdated);
  const running = fresh.filter(runs).length;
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
      {State !== "rollback_completed" && (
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
      {Message && !isRolling(service) && <p class="muted">{sentence(Message)}</p>}
    </section>
  );
}
