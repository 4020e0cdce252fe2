// The dialog before a stack is deployed, rolled back, stopped or started. A dry run gives the difference.
//
// The real request carries that run's `Base`, so it is refused if the stack has changed since. After any failure the
// dry run is repeated: if only the answer was lost, the dialog then shows that nothing is left to do.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useState } from "preact/hooks";
import { call, messageOf, refusal } from "../api/client";
import type { Answer } from "../api/hooks";
import { count, printable, shell } from "../format";
import { Badge, Failure, Prose, type Children } from "../parts/basics";
import { Confirm } from "./dialog";
import { Difference, differences } from "./difference";

const ACTIONS = {
  remove: { tone: "critical", text: "will be removed" },
  replace: { tone: "critical", text: "will be removed, and created in its new mode" },
  update: { tone: "busy", text: "will be updated" },
  retry: { tone: "busy", text: "will try again" },
  create: { tone: "ok", text: "will be created" },
  keep: { tone: "idle", text: "stays" },
} as const;

interface Change {
  Kind: string;
  Name: string;
  Action: keyof typeof ACTIONS;
  Restarts?: true;
  Fields?: { Path: string; Before?: unknown; After?: unknown }[];
}
type Preview = { Base: string; Warnings: string[]; Notes: string[]; Changes: Change[] };

/** The API path of a stack's route, such as its history. */
export const stackPath = (name: string, route: string) => `/skep/v1/stacks/${encodeURIComponent(name)}/${route}`;

/** What the page has in place of an option of `skep stack deploy`. */
const OPTIONS: Record<string, string> = {
  "--prune": "the switch “Prune”",
  "--profile": "the variable COMPOSE_PROFILES",
  "--replicas-max-per-node": "max_replicas_per_node:",
  "--build": "`skep stack deploy --build`",
  "--with-registry-auth": "`skep stack deploy --with-registry-auth`",
  "--resolve-image never": "`skep stack deploy --resolve-image never`",
};
const OPTION_OR_QUOTE = new RegExp(`\`[^\`]*\`|(?<= )'[^']*'|(?<= )(${Object.keys(OPTIONS).join("|")})(?![\\w=-])`, "g");

/** A message about a deploy, for someone who has no command line. What it quotes stays as it is. */
export const forPage = (message: string) =>
  message
    .replace(OPTION_OR_QUOTE, (all, option?: string) => (option ? OPTIONS[option]! : all))
    .replace(/^input:(\d+):\d+: /, "line $1: ");

function ChangeRow({ Kind, Name, Action, Restarts, Fields = [] }: Change) {
  const { tone, text } = ACTIONS[Action];
  const steps = (path: string) => path.split(/\.(?=[A-Z])|(?<=Labels)\./); // a label's name has dots of its own
  return (
    <li>
      <header>
        <strong>
          {printable(Name)} <small>{Kind}</small>
        </strong>
        <Badge tone={tone} text={Action === "update" && Restarts ? `${text}, with new tasks` : text} />
      </header>
      <Difference changes={Fields.flatMap(({ Path, Before, After }) => differences(Before, After, steps(Path)))} />
    </li>
  );
}

/** A change to a stack, ready to send. */
export interface StackRequest {
  verb: string;
  name: string;
  route: "deploy" | "rollback" | "stop" | "start";
  query?: Record<string, string>;
  body?: unknown;
  notes?: string[];
  command: string;
}

/** A rollback to the newest revision undoes changes made by hand. */
export const rollback = (name: string, to: number): StackRequest => ({
  verb: `Roll back to ${to}`,
  name,
  route: "rollback",
  query: { to: `${to}` },
  command: shell("skep", "stack", "rollback", "--detach", "--to", `${to}`, name),
});

const post = ({ name, route, query, body }: StackRequest, more: Record<string, string>) =>
  call<Preview>("POST", `${stackPath(name, route)}?${new URLSearchParams({ ...query, ...more })}`, body);

/** What the request would change. */
export const dryRun = (request: StackRequest) => post(request, { "dry-run": "1" });

/** `onClose` learns whether the change was made. */
export function StackDialog({ request, onClose }: { request: StackRequest; onClose(done: boolean): void }) {
  const { notes = [] } = request;
  const [{ data, error }, setPreview] = useState<Answer<Preview>>({});
  const [done, setDone] = useState(false);
  const preview = () =>
    dryRun(request).then(
      (data) => setPreview({ data }),
      (error) => setPreview({ error: forPage(messageOf(error)) }),
    );
  const refused = refusal("deploy");
  useLayoutEffect(() => void (refused || preview()), []);

  async function send() {
    try {
      const { Warnings } = await post(request, { base: data!.Base });
      setDone(true);
      return Warnings.filter((warning) => !data!.Warnings.includes(warning)).map(forPage);
    } catch (failure) {
      await preview();
      throw new Error(`${forPage(messageOf(failure))}. Check the difference again`);
    }
  }

  // Remarks and destructive changes come first, so that a long list can't hide them.
  const all = Object.keys(ACTIONS).flatMap((action) => data?.Changes.filter(({ Action }) => Action === action) ?? []);
  const changes = all.filter(({ Action }) => Action !== "keep");
  const kept = all.length - changes.length;
  const remarks = [...(data?.Warnings ?? []), ...(data?.Notes ?? []), ...notes];
  return (
    <Confirm
      {...request}
      role="deploy"
      destroys={changes.some(({ Action }) => ACTIONS[Action].tone === "critical")}
      send={changes.length > 0 ? send : undefined}
      onClose={() => onClose(done)}
    >
      <Failure error={error} />
      {!data && !error && !refused && <p class="loading">Working out the difference…</p>}
      {data && changes.length === 0 && <p>Nothing would change: the stack is like this already.</p>}
      {remarks.length > 0 && (
        <ul class="notes" aria-label="Notes">
          {remarks.map((remark) => (
            <li>
              <Prose text={forPage(remark)} />
            </li>
          ))}
        </ul>
      )}
      {changes.length > 0 && (
        <>
          <p>
            This makes {count(changes.length, "change")} in one step
            {kept > 0 && `, and leaves ${count(kept, "service")} alone`}.
          </p>
          <ul class="changes">{changes.map(ChangeRow)}</ul>
        </>
      )}
    </Confirm>
  );
}

/** A button that opens the dialog. Its text is the request's verb, unless it has children. */
export function StackButton({ request, look, children }: { request: StackRequest; look?: string } & Children) {
  const [open, setOpen] = useState<StackRequest>();
  function closed(done: boolean) {
    setOpen(undefined);
    if (done) scrollTo(0, 0); // to the progress
  }
  return (
    <>
      <button class={refusal("deploy") ? "muted" : look} onClick={() => setOpen(request)}>
        {children ?? request.verb}
      </button>
      {open && <StackDialog request={open} onClose={closed} />}
    </>
  );
}
