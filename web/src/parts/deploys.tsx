// How a stack's deploys have gone: the last one's outcome, and the history. The leader gives each outcome
// (docs/reference/deploys.md#the-outcome).
//
// A rollback is offered only to a revision that has run well.
// SPDX-License-Identifier: Apache-2.0
import { rollback, StackButton, stackPath } from "../actions/stack";
import { cluster, revisionsOf } from "../api/cluster";
import { useGet, type Answer } from "../api/hooks";
import type { Problem, Revision } from "../api/types";
import { ago, moment, printable } from "../format";
import type { Tone } from "../model";
import { Badge, Empty, Loaded, Message, Section } from "./basics";
import { Table } from "./lists";
import { LastLines } from "./logs";

type Brief = Pick<Revision, "Revision" | "RollbackTo" | "Outcome" | "Culprit">;

/** An element of a stack's history. */
interface Deploy extends Brief {
  CreatedAt: string;
  User: string;
  Reason: string;
  Message: string;
  Changed: string[];
  /** The revision that ran before, or 0. */
  Base: number;
  Why: string;
  Task: string;
  Kept: string[];
  Requests: number;
  Failures: number;
  /** It is the newest, and a service was changed by hand since. */
  Edited?: true;
}

const TONES: Record<Brief["Outcome"], Tone> = {
  "": "idle",
  running: "busy",
  good: "ok",
  failed: "critical",
  "rolled back": "warning",
  superseded: "idle",
};

/** A stack's history, the newest first. `version` changes with its services' specs. */
export function useHistory(stack: string, version = ""): Answer<Deploy[]> {
  const { data, error } = useGet<Deploy[]>(stackPath(stack, "history"), {
    version: version + revisionsOf(stack).map(({ Version }) => Version),
  });
  return { data: data && [...data].reverse(), error };
}

/** The newest revision, or the failed one before it if the newest is only the leader's way back from that. */
export function lastDeploy<T extends Brief>([newest, before]: T[]): T | undefined {
  const isWayBack = newest?.RollbackTo && newest.Outcome !== "failed" && before?.Outcome === "rolled back";
  return isWayBack && before.Culprit ? before : newest;
}

/** Nothing for a revision that nobody has judged. */
export function OutcomeBadge({ deploy: { Outcome, Culprit } }: { deploy: Brief }) {
  const text = Outcome === "running" ? "deploying" : Outcome === "rolled back" && Culprit ? "failed, rolled back" : Outcome;
  return text ? <Badge tone={TONES[Outcome]} text={text} /> : null;
}

const whyOf = ({ Why, Kept }: Deploy) => Why + (Kept.length > 0 ? `; ${Kept.join(" and ")} kept the new image` : "");

function verdict({ Revision, Outcome }: Deploy, newest: Deploy): string {
  if (Revision !== newest.Revision) {
    const verb = newest.Outcome === "running" ? "is going back" : "went back";
    return `has failed, so the stack ${verb} to revision ${newest.RollbackTo}`;
  }
  if (Outcome === "running") return "is under way. The outcome comes even if you leave";
  if (Outcome === "superseded") return "was changed by hand before it had an outcome";
  return Outcome === "good" ? "has succeeded" : "has failed, and wasn't rolled back";
}

/** The outcome of the last deploy. It doesn't repeat a log or a button that one of the `shown` problems has. */
export function Outcome({ stack, history = [], shown = [] }: { stack: string; history?: Deploy[]; shown?: Problem[] }) {
  const deploy = lastDeploy(history);
  if (!deploy?.Outcome) return null;
  const { Revision, Reason, CreatedAt, Why, Task, Base, Culprit } = deploy;
  const hasLog = cluster.tasks.has(Task) && !shown.some((problem) => problem.Task && problem.Name === Culprit);
  const mayGoBack = deploy.Outcome === "failed" && Base > 0 && !shown.some(({ Cure }) => Cure?.Stack);
  return (
    <section class="card outcome" aria-label="The last deploy">
      <header>
        <p>
          Revision {Revision} {Reason !== "deploy" && `(${Reason}) `}
          {verdict(deploy, history[0]!)}. <time class="muted">{moment(CreatedAt)}</time>
        </p>
        <OutcomeBadge deploy={deploy} />
      </header>
      {Why && (
        <p>
          <Message text={whyOf(deploy)} />
        </p>
      )}
      {hasLog && <LastLines key={Task} taskId={Task} />}
      {mayGoBack && <StackButton request={rollback(stack, Base)} />}
    </section>
  );
}

function WayBack({ stack, deploy, isCurrent }: { stack: string; deploy: Deploy; isCurrent: boolean }) {
  const { Revision, Outcome, Culprit, Edited } = deploy;
  const request = rollback(stack, Revision);
  if (Outcome === "failed" || (Outcome !== "good" && Culprit) || (isCurrent && !Edited)) return null;
  if (isCurrent) return <StackButton request={request}>Undo the changes since</StackButton>;
  if (Outcome === "good" || Outcome === "") return <StackButton request={request} />;
  return (
    <StackButton request={request} look="quiet">
      Use anyway…
    </StackButton>
  );
}

/** The table of a stack's revisions. */
export function History({ stack, history }: { stack: string; history: Answer<Deploy[]> }) {
  const isCurrent = (deploy: Deploy) => deploy === history.data![0];
  const columns: Record<string, (deploy: Deploy) => preact.ComponentChildren> = {
    Revision: (deploy) => (
      <>
        {deploy.Revision} <small>{deploy.Reason}</small>{" "}
        {isCurrent(deploy) && <mark>{deploy.Edited ? "current, changed since" : "current"}</mark>}
        {deploy.Message && <p class="message">{printable(deploy.Message)}</p>}
      </>
    ),
    When: ({ CreatedAt, User }) => (
      <>
        <time title={moment(CreatedAt)}>{ago(CreatedAt)}</time> {User && <small>by {printable(User)}</small>}
      </>
    ),
    Changed: ({ Changed }) => Changed.join(", "),
    Outcome: (deploy) => (
      <>
        <OutcomeBadge deploy={deploy} /> <small>{printable(whyOf(deploy))}</small>
        {deploy.Requests > 0 && <p class="muted">{`${deploy.Failures} of ${deploy.Requests} requests failed`}</p>}
      </>
    ),
    Actions: (deploy) => <WayBack stack={stack} deploy={deploy} isCurrent={isCurrent(deploy)} />,
  };
  const empty = (
    <Empty>
      The history begins with a deploy from this page, or with <code>skep stack deploy</code>.
    </Empty>
  );
  return (
    <Section title="History">
      <div class="revisions">
        <Loaded answer={history}>
          {(rows) => <Table rows={rows} id={({ Revision }) => String(Revision)} empty={empty} columns={columns} />}
        </Loaded>
      </div>
    </Section>
  );
}
