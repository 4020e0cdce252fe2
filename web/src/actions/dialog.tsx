// The dialog before every change. It shows what will change, and the command that does the same.
//
// What was shown is what is done: if someone else changes the spec meanwhile, nothing is sent and the dialog shows the
// new difference. The version alone can't tell, since it also grows with the progress of an update.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { call, messageOf, refusal, type Role } from "../api/client";
import { useGet } from "../api/hooks";
import type { Inspected } from "../api/types";
import { printable, sentence } from "../format";
import { Command, Failure, Loaded } from "../parts/basics";
import { Difference, differences } from "./difference";

/** What an action would do. */
export interface Plan<Spec> {
  effect: string;
  /** More about the effect, which needs requests of its own. */
  details?: preact.ComponentChildren;
  command: string;
  /** Absent for a removal. */
  after?: Spec;
  /** Returns warnings for the user. */
  run(version: number): Promise<string[] | void>;
}

/** Something to do to a service or a node. */
export interface Action<Spec> {
  verb: string;
  destroys?: true;
  field?: { label: string; initial: string; type: "number" | "text" };
  /** A text says why it can't be done. */
  plan(object: Inspected<Spec>, value: string): Plan<Spec> | string;
}

/** `path` inspects the object, and `role` may change it. */
type Target = { name: string; path: string; role: Role };

function Dialog<Spec>({ action, target, onClose }: { action: Action<Spec>; target: Target; onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [value, setValue] = useState(action.field?.initial ?? "");
  const [conflicts, setConflicts] = useState(0);
  const [outcome, setOutcome] = useState<{ state?: "sending" | "done"; message?: string }>({});
  const answer = useGet<Inspected<Spec>>(target.path, { version: conflicts });
  useLayoutEffect(() => {
    dialog.current!.showModal();
    dialog.current!.querySelector("input")?.select();
  }, []);

  const planned = answer.data && action.plan(answer.data, value.trim());
  const plan = typeof planned === "object" ? planned : undefined;
  const changes = plan?.after && differences(answer.data!.Spec, plan.after);
  const refused = refusal(target.role);

  async function send() {
    const now = await call<Inspected<Spec>>("GET", target.path);
    if (differences([now.Spec, now.PreviousSpec], [answer.data!.Spec, answer.data!.PreviousSpec]).length > 0) {
      setConflicts(conflicts + 1);
      throw new Error(`someone has just changed ${target.name}. Check the difference, and confirm again`);
    }
    const warnings = await plan!.run(now.Version.Index);
    if (warnings?.length) setOutcome({ state: "done", message: `the change has begun, but ${warnings.join("; ")}` });
    else dialog.current?.close();
  }
  function submit(event: Event) {
    event.preventDefault();
    setOutcome({ state: "sending" });
    send().catch((error) => setOutcome({ message: messageOf(error) }));
  }

  return (
    <dialog ref={dialog} class="card" onClose={onClose} aria-labelledby="action">
      <form onSubmit={submit}>
        <h2 id="action">
          {action.verb}: {printable(target.name)}
        </h2>
        {action.field && (
          <label>
            {action.field.label}
            <input
              type={action.field.type}
              value={value}
              spellcheck={false}
              autocapitalize="off"
              onInput={(event) => setValue(event.currentTarget.value)}
            />
          </label>
        )}
        <Loaded answer={answer}>{() => <p>{sentence(plan?.effect ?? String(planned))}</p>}</Loaded>
        {plan?.details}
        {changes && <Difference changes={changes} />}
        {plan && <Command text={plan.command} />}
        <Failure error={refused ?? outcome.message} />
        <div class="controls">
          <button type="button" onClick={() => dialog.current!.close()}>
            {outcome.state ? "Close" : "Cancel"}
          </button>
          <button
            class={action.destroys ? "primary danger" : "primary"}
            disabled={!plan || !!refused || !!outcome.state}
          >
            {action.verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}

/** A button for each action. A role that may not act still sees the plan, and why it may not. */
export function Actions<Spec>({ actions, ...target }: { actions: Action<Spec>[] } & Target) {
  const [open, setOpen] = useState<Action<Spec>>();
  return (
    <>
      {actions.map((action) => (
        <button class={refusal(target.role) ? "muted" : action.destroys && "danger"} onClick={() => setOpen(action)}>
          {action.verb}
        </button>
      ))}
      {open && <Dialog key={open} action={open} target={target} onClose={() => setOpen(undefined)} />}
    </>
  );
}
