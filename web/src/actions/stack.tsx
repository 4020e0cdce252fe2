// The dialog before a deploy or a rollback of a stack. The manager works out the difference, in a dry run.
//
// The real request carries that run's `Base`, so it is refused if the stack has changed since. After any failure the
// dry run is repeated: if only the answer was lost, the dialog then shows that nothing is left to do.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useState } from "preact/hooks";
import { call, messageOf, refusal } from "../api/client";
import type { Answer } from "../api/hooks";
import { count, printable } from "../format";
import { Badge, Failure } from "../parts/basics";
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
type Preview = { Base: string; Warnings: string[]; Changes: Change[] };

/** The API path of a stack's route, such as its history. */
export const stackPath = (name: string, route: string) => `/skep/v1/stacks/${encodeURIComponent(name)}/${route}`;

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

/** A deploy or a rollback, ready to send. */
export interface StackRequest {
  verb: string;
  name: string;
  route: "deploy" | "rollback";
  query?: Record<string, string>;
  body?: unknown;
  notes?: string[];
  command: string;
}

/** `onClose` learns whether the change was made. */
export function StackDialog({ request, onClose }: { request: StackRequest; onClose(done: boolean): void }) {
  const { name, route, query, body, notes = [] } = request;
  const [{ data, error }, setPreview] = useState<Answer<Preview>>({});
  const [done, setDone] = useState(false);
  const post = (more: Record<string, string>) =>
    call<Preview>("POST", `${stackPath(name, route)}?${new URLSearchParams({ ...query, ...more })}`, body);
  const preview = () =>
    post({ "dry-run": "1" }).then(
      (data) => setPreview({ data }),
      (error) => setPreview({ error: messageOf(error) }),
    );
  const refused = refusal("deploy");
  useLayoutEffect(() => void (refused || preview()), []);

  async function send() {
    try {
      const { Warnings } = await post({ base: data!.Base });
      setDone(true);
      return Warnings.filter((warning) => !data!.Warnings.includes(warning));
    } catch (failure) {
      await preview();
      throw new Error(`${messageOf(failure)}. Check the difference again`);
    }
  }

  // Destructive changes come first, so that a long list can't hide them.
  const all = Object.keys(ACTIONS).flatMap((action) => data?.Changes.filter(({ Action }) => Action === action) ?? []);
  const changes = all.filter(({ Action }) => Action !== "keep");
  const kept = all.length - changes.length;
  const remarks = [...(data?.Warnings ?? []), ...notes];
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
      {changes.length > 0 && (
        <>
          <p>
            This makes {count(changes.length, "change")} in one step
            {kept > 0 && `, and leaves ${count(kept, "service")} alone`}.
          </p>
          <ul class="changes">{changes.map(ChangeRow)}</ul>
        </>
      )}
      {remarks.length > 0 && (
        <ul class="notes" aria-label="Notes">
          {remarks.map((remark) => (
            <li>{printable(remark)}</li>
          ))}
        </ul>
      )}
    </Confirm>
  );
}
