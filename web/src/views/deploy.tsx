// Deploys a Compose file. The manager translates the text, and a dialog shows the difference.
//
// The text may hold passwords, so it is kept only in this tab's memory. There it outlasts an error, a visit to another
// view, an expired login and the deploy itself, since the new tasks may yet fail. The browser asks before a reload
// discards a text, unless that has been deployed well.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { dryRun, forPage, StackDialog, type StackRequest } from "../actions/stack";
import { call, messageOf, refusal, session } from "../api/client";
import { revisionsOf } from "../api/cluster";
import { sentence, shell } from "../format";
import { Empty, Failure, Heading, href } from "../parts/basics";
import { lastDeploy, Outcome, useHistory } from "../parts/deploys";
import { Editor, type Fault, type Source } from "../parts/editor";

const EXAMPLE = 'services:\n  web:\n    image: httpd:${TAG}\n    ports: ["8080:80"]';

/** The manager's errors call the two texts "input" and "variables" too. */
type Draft = { name: string; input: Source; variables: Source; prune: boolean; isDeployed?: boolean };

/** `Fault` names a line for which the deploy is likely to be refused. So does each text of `Unmet`. */
type Translation = { Name: string; Deploy: { Unmet?: string[] }; Notes: string[]; Fault?: string };

const BLANK = { input: { file: "compose.yaml", text: "" }, variables: { file: ".env", text: "" }, prune: false };
const drafts = new Map<string, Draft>();
const keyOf = (stack: string) => JSON.stringify([session.login?.User, stack]);

/** Forgets the texts that the user has entered. Called at logout. */
export const forgetDrafts = () => drafts.clear();

const isAtRisk = ({ name, input, variables, isDeployed }: Draft) =>
  (input.text + variables.text).trim() && !(isDeployed && lastDeploy(revisionsOf(name))?.Outcome === "good");

addEventListener("beforeunload", (event) => {
  if ([...drafts.values()].some(isAtRisk)) event.preventDefault();
});

async function translate({ name, input, variables, prune }: Draft): Promise<StackRequest> {
  const texts = { Name: name.trim(), File: input.text, Variables: variables.text };
  const { Name, Deploy, Notes, Fault } = await call<Translation>("POST", "/skep/v1/compose", texts);
  const options = [...(variables.text.trim() ? ["--env-file", variables.file] : []), ...(prune ? ["--prune"] : [])];
  const request: StackRequest = {
    verb: "Deploy",
    name: Name,
    route: "deploy",
    body: { ...Deploy, Prune: prune },
    notes: Notes,
    command: shell("skep", "stack", "deploy", "-c", input.file, ...options, Name),
  };
  // An error with a line belongs in the editor, and not in the dialog. But only the dry run can refuse.
  if (Fault || Deploy.Unmet) await dryRun(request).catch((error) => Promise.reject(Fault ?? error));
  return request;
}

/** Reads the place in "input:12:5: MESSAGE", if the error has one. The column may be missing. */
function faultOf(error: string): Fault & { source?: string } {
  const [place = "", source, line = 0, column = 1] = /^(input|variables):(\d+):(?:(\d+):)? /.exec(error) ?? [];
  return { source, line: Number(line), column: Number(column), message: forPage(error.slice(place.length)) };
}

/** How the last deploy went, beside the file that may have to be corrected. */
const LastOutcome = ({ stack }: { stack: string }) => <Outcome stack={stack} history={useHistory(stack).data} />;

/** The view at #/deploy, and at #/deploy/NAME for a stack that exists. */
export function DeployView({ stack }: { stack: string }) {
  const [draft, setDraft] = useState<Draft>(drafts.get(keyOf(stack)) ?? { ...BLANK, name: stack });
  const [step, setStep] = useState<{ busy?: true; fault?: ReturnType<typeof faultOf>; request?: StackRequest }>({});
  const { busy, fault, request } = step;
  const refused = refusal("deploy");
  if (refused) return <Empty>{sentence(refused)} Ask an administrator for another link.</Empty>;

  function edit(change: Partial<Draft>) {
    const next = { ...draft, ...change, isDeployed: false };
    drafts.set(keyOf(stack), next);
    setDraft(next);
    setStep({});
  }
  async function review(event: Event) {
    event.preventDefault();
    const waiting = { busy: true } as const;
    setStep(waiting);
    const next = await translate(draft).then(
      (request) => ({ request }),
      (error) => ({ fault: faultOf(messageOf(error)) }),
    );
    setStep((present) => (present === waiting ? next : present)); // an edit makes the answer obsolete
  }
  function closed(done: boolean) {
    if (!done) return setStep({});
    drafts.delete(keyOf(stack));
    drafts.set(keyOf(request!.name), { ...draft, name: request!.name, isDeployed: true });
    location.hash = href("stacks", request!.name);
  }
  const editor = (id: "input" | "variables") => ({
    id,
    source: draft[id],
    fault: fault?.source === id ? fault : undefined,
    onChange: (source: Source) => edit({ [id]: source }),
  });

  return (
    <>
      <Heading title="Deploy a stack" about="Paste a Compose file. You see the difference before anything changes." />
      {revisionsOf(stack).length > 0 && <LastOutcome stack={stack} />}
      <form class="columns deploy" autocomplete="off" onSubmit={review}>
        <Editor label="Compose file" example={EXAMPLE} {...editor("input")} />
        <div>
          <Editor label="Variables" example={"# as in .env\nTAG=2.4"} {...editor("variables")} />
          <section class="card choices">
            <label>
              Name of the stack
              <input
                id="stack"
                value={draft.name}
                placeholder="Optional if the file has a name"
                spellcheck={false}
                autocapitalize="off"
                onInput={(event) => edit({ name: event.currentTarget.value })}
              />
            </label>
            <label class="switch">
              <input type="checkbox" checked={draft.prune} onChange={() => edit({ prune: !draft.prune })} />
              Prune: remove its services that the file lacks
            </label>
            {!fault?.source && <Failure error={fault?.message} />}
            <button class="primary" disabled={busy || !draft.input.text.trim()}>
              Show the difference
            </button>
          </section>
        </div>
      </form>
      {request && <StackDialog request={request} onClose={closed} />}
    </>
  );
}
