// The first view: whether all is well, what is wrong and why, what has happened, what is rolling, and where the tasks run.
// SPDX-License-Identifier: Apache-2.0
import { cluster, knowsTasks } from "../api/cluster";
import { count } from "../format";
import { Badge, Heading, Prose, Section, TooManyTasks } from "../parts/basics";
import { PlacementGroups } from "../parts/groups";
import { Hive } from "../parts/hive";
import { HttpsNames } from "../parts/https";
import { Problems } from "../parts/problems";
import { Rollouts } from "../parts/rollout";
import { News } from "../parts/timeline";
import { ServiceTable } from "./services";

/** The number of the cluster's problems, including those that the manager doesn't list. */
export const problemCount = () => cluster.status.Checks.reduce((sum, check) => sum + check.Problems, 0);

function verdict(): string {
  const problems = problemCount();
  if (cluster.lost) return "The last known state.";
  if (problems === 0) return "All is well.";
  return problems === 1 ? "One thing needs attention." : `${problems} things need attention.`;
}

/** The view at #/. */
export function Overview() {
  const services = [...cluster.services.values()];
  const running = services.reduce((sum, service) => sum + service.Running, 0);
  return (
    <>
      <Heading
        title={verdict()}
        about={`${count(cluster.nodes.size, "node")}, ${count(services.length, "service")}, ${count(running, "running task")}`}
      />
      <Problems problems={cluster.status.Problems} />
      <News />
      <section aria-label="Nodes">{knowsTasks() ? <Hive /> : <TooManyTasks command="skep node ps NODE" />}</section>
      <Rollouts services={services} />
      <div class="columns">
        <Section title="Services">
          <ServiceTable services={services} step={10} />
        </Section>
        <Section title="Checks">
          <dl class="card checks">
            {cluster.status.Checks.map(({ Name, Level, Summary }) => (
              <>
                <dt title={Level}>
                  <Badge tone={Level} text={Name} />
                </dt>
                <dd>
                  {Summary.split("\n").map((line) => (
                    <div key={line}>
                      <Prose text={line} />
                    </div>
                  ))}
                </dd>
              </>
            ))}
          </dl>
        </Section>
      </div>
      <HttpsNames services={services} />
      <PlacementGroups services={services} />
    </>
  );
}
