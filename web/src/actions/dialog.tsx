// The dialog before every change. It shows what will change, and the command that does the same.
//
// The user confirms exactly what was shown: if someone else changes the spec meanwhile, nothing is
// sent and the dialog shows the new difference. Specs are compared, because the version also grows
// with the progress of an update.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { call, messageOf, refusal, type Role } from "../api/client";
import { useGet } from "../api/hooks";
import type { Inspected } from "../api/types";
import { printable, sentence } from "../format";
import { Command, Failure, Loaded, type Children } from "../parts/basics";
import { Difference, differences } from "./difference";

/** What an action would do. */
export interface Plan<Spec> {
  effect: string;
  /** More about the effect, which needs requests of its own. */
  details?: preact.ComponentChildren;
  command: string;
  /** The spec that `after` is compared with, if that isn't the present one. */
  before?: Spec;
  /** The spec after the action. Absent for a removal. */
  after?: Spec;
  /** Sends the change, and returns warnings. `lastError` is what the last attempt threw. */
  run(version: number, lastError?: unknown): Promise<string[] | void>;
}

/** Something to do to a service or a node. */
export interface Action<Spec> {
  verb: string;
  /** The button's text, where the verb alone wouldn't say what it acts on. */
  label?: string;
  destroys?: true;
  field?: { label: string; initial: string; type: "number" | "text" };
  /** Returns the plan, or a text that says why the action isn't possible. */
  plan(object: Inspected<Spec>, value: string): Plan<Spec> | string;
}

/** An action's object: `path` inspects it, and `role` is needed to change it. */
type Target = { name: string; path: string; role: Role };

interface ConfirmProps extends Children {
  verb: string;
  name: string;
  role: Role;
  destroys?: boolean;
  command?: string;
  /** Sends the change, like `Plan.run`. Absent while there is nothing to confirm. */
  send?(lastError?: unknown): Promise<string[] | void>;
  onClose(): void;
}

type Outcome = { state?: "sending" | "done"; message?: string; thrown?: unknown };

/** The frame of a dialog. It stays open until the answer has come, so that no error goes unseen. */
export function Confirm({ verb, name, role, destroys, command, send, onClose, children }: ConfirmProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [{ state, message, thrown }, setOutcome] = useState<Outcome>({});
  useLayoutEffect(() => {
    dialog.current!.showModal();
    dialog.current!.querySelector("input")?.select();
  }, []);
  const refused = refusal(role);

  async function submit(event: Event) {
    event.preventDefault();
    setOutcome({ state: "sending" });
    try {
      const warnings = await send!(thrown);
      if (warnings?.length) setOutcome({ state: "done", message: `the change has begun, but ${warnings.join("; ")}` });
      else dialog.current?.close();
    } catch (error) {
      setOutcome({ message: messageOf(error), thrown: error });
    }
  }

  return (
    <dialog
      ref={dialog}
      class="card"
      onClose={onClose}
      onCancel={(event) => state === "sending" && event.preventDefault()}
      aria-labelledby="action"
    >
      <form onSubmit={submit}>
        <h2 id="action">
          {verb}: {printable(name)}
        </h2>
        {children}
        {command && <Command text={command} />}
        <footer>
          <Failure error={refused ?? message} />
          <div class="controls">
            <button type="button" disabled={state === "sending"} onClick={() => dialog.current!.close()}>
              {state === "done" ? "Close" : "Cancel"}
            </button>
            <button class={destroys ? "primary danger" : "primary"} disabled={!send || !!refused || !!state}>
              {verb}
            </button>
          </div>
        </footer>
      </form>
    </dialog>
  );
}

function Dialog<Spec>({ action, target, onClose }: { action: Action<Spec>; target: Target; onClose(): void }) {
  const [value, setValue] = useState(action.field?.initial ?? "");
  const answer = useGet<Inspected<Spec>>(target.path);
  const [newer, setNewer] = useState<Inspected<Spec>>();
  const shown = newer ?? answer.data;
  const planned = shown && action.plan(shown, value.trim());
  const plan = typeof planned === "object" ? planned : undefined;

  async function send(lastError?: unknown) {
    const now = await call<Inspected<Spec>>("GET", target.path);
    if ((["Spec", "PreviousSpec"] as const).some((key) => differences(now[key], shown![key]).length > 0)) {
      setNewer(now);
      throw new Error(`someone has just changed ${target.name}. Check the difference, and confirm again`);
    }
    return plan!.run(now.Version.Index, lastError);
  }

  return (
    <Confirm {...action} {...target} command={plan?.command} send={plan && send} onClose={onClose}>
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
      {plan?.after && <Difference changes={differences(plan.before ?? shown!.Spec, plan.after)} />}
    </Confirm>
  );
}

/** A button for each action. A role that may not act still sees the plan, and why it may not. */
export function Actions<Spec>({ actions, ...target }: { actions: Action<Spec>[] } & Target) {
  const [open, setOpen] = useState<Action<Spec>>();
  return (
    <>
      {actions.map((action) => (
        <button class={refusal(target.role) ? "muted" : action.destroys && "danger"} onClick={() => setOpen(action)}>
          {action.label ?? action.verb}
        </button>
      ))}
      {open && <Dialog key={open} action={open} target={target} onClose={() => setOpen(undefined)} />}
    </>
  );
}
