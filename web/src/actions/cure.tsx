// The button that mends a problem, or else the command that does.
//
// The manager names the cure of a service. A feature's problems are told apart by their check and topic, never by words.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { refusal } from "../api/client";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import type { Problem } from "../api/types";
import { nodeName } from "../model";
import { Command, href } from "../parts/basics";
import { Promote, type Standby } from "../views/standbys";
import { BackUpNow } from "./backup";
import { Actions } from "./dialog";
import { setAvailability } from "./node";
import { promote, rollBack, runNow, serviceTarget } from "./service";
import { rollback, StackButton } from "./stack";

const SERVICE_CURES = { promote, rollback: rollBack, run: runNow };

/** The stack whose deploy was undone, if the problem is that. */
export const stackOf = ({ Kind, Check, ID }: Problem) => (Kind === "cluster" && Check === "updates" ? ID : undefined);

const CommandOf = ({ problem }: { problem: Problem }) => (problem.Command ? <Command text={problem.Command} /> : null);

function PromoteCopy({ problem }: { problem: Problem }) {
  const [open, setOpen] = useState<Standby>();
  const { data } = useGet<Standby[]>("/skep/v1/standbys", { version: problem.Why, poll: true });
  const standby = data?.find(({ ID, CanPromote }) => ID === problem.ID && CanPromote);
  return (
    <>
      {standby ? (
        <button class={refusal("admin") ? "muted" : "danger"} onClick={() => setOpen(standby)}>
          Promote the copy
        </button>
      ) : (
        <CommandOf problem={problem} />
      )}
      {open && <Promote standby={open} onClose={() => setOpen(undefined)} />}
    </>
  );
}

/** Renders nothing if no cure is known. */
export function Cure({ problem }: { problem: Problem }) {
  const { Check, Kind, Topic, ID = "", Cure } = problem;
  const [service, node] = [cluster.services.get(ID), cluster.nodes.get(Cure?.Node ?? "")];
  if (Cure?.Stack) return <StackButton request={rollback(Cure.Stack, Cure.To!)} />;
  if (node) {
    const action = { ...setAvailability(node, "active"), label: `Activate ${nodeName(node.ID)}` };
    return <Actions actions={[action]} name={node.Name} path={`/nodes/${node.ID}`} role="admin" />;
  }
  if (service && Cure && Cure.Action !== "activate")
    return <Actions actions={[SERVICE_CURES[Cure.Action](service)]} {...serviceTarget(service)} />;
  if (Check === "standbys" && Kind === "volume") return <PromoteCopy problem={problem} />;
  if (Check === "backups" && Topic === "runs") return <BackUpNow />;
  if (Check === "https" && service && problem.Command)
    return <a href={href("services", service.Name, "logs")}>Show its logs</a>;
  const stack = stackOf(problem);
  return stack ? <a href={href("stacks", stack)}>Show the stack's history</a> : <CommandOf problem={problem} />;
}
