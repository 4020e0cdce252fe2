// The dialog before a stack is removed. Like `skep stack rm`, it removes the stack's objects one by one.
//
// Only what the dialog lists is removed, by id. After a failure it lists what is left, so the user can try again.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useState } from "preact/hooks";
import { call, filters, messageOf } from "../api/client";
import type { Answer } from "../api/hooks";
import type { Labels } from "../api/types";
import { count, naturally, shell } from "../format";
import { Facts, Failure } from "../parts/basics";
import { Confirm } from "./dialog";

const KINDS = ["service", "secret", "config", "network"]; // services first, since they use the others
type Listed = { ID: string; Spec: { Name: string; Labels?: Labels; Mode?: object } } | { Id: string; Name: string };
type Member = { kind: string; id: string; name: string; dropsVolumes?: boolean };

/** The rule for `dropsVolumes`: docs/reference/semantics.md#anonymous-volumes */
function memberOf(kind: string, listed: Listed): Member {
  if ("Id" in listed) return { kind, id: listed.Id, name: listed.Name };
  const { Name, Labels, Mode = {} } = listed.Spec;
  const label = Labels?.["skep.anonymous-volumes"];
  const dropsVolumes = label ? label === "remove" : "ReplicatedJob" in Mode || "GlobalJob" in Mode;
  return { kind, id: listed.ID, name: Name, dropsVolumes };
}

async function membersOf(stack: string): Promise<Member[]> {
  const query = filters({ label: [`com.docker.stack.namespace=${stack}`] });
  const lists = KINDS.map(async (kind) =>
    (await call<Listed[]>("GET", `/${kind}s?${query}`))
      .map((one) => memberOf(kind, one))
      .sort((a, b) => naturally(a.name, b.name)),
  );
  return (await Promise.all(lists)).flat();
}

/** Goes to the list of stacks once everything is removed. */
export function RemoveStack({ name, onClose }: { name: string; onClose(): void }) {
  const [{ data, error }, setMembers] = useState<Answer<Member[]>>({});
  async function load() {
    const members = await membersOf(name);
    setMembers({ data: members });
    return members;
  }
  useLayoutEffect(() => void load().catch((thrown) => setMembers({ error: messageOf(thrown) })), []);

  async function send() {
    const members = await load();
    if (members.some(({ id }) => !data!.some((shown) => shown.id === id)))
      throw new Error(`someone has just added to ${name}. Check the list, and confirm again`);
    const failures: string[] = [];
    for (const { kind, id } of members)
      await call("DELETE", `/${kind}s/${id}`).catch((thrown) => failures.push(messageOf(thrown)));
    if (failures.length > 0 && (await load()).length > 0)
      throw new Error(`not everything was removed: ${failures[0]}`);
    location.hash = "#/stacks";
  }

  const facts = KINDS.map((kind) => {
    const names = data?.filter((one) => one.kind === kind).map((one) => one.name) ?? [];
    return [count(names.length, kind), names.join(", ")];
  });
  const dropping = data?.filter((one) => one.dropsVolumes).map((one) => one.name) ?? [];
  return (
    <Confirm
      verb="Remove"
      name={name}
      role="deploy"
      destroys
      command={shell("skep", "stack", "rm", name)}
      send={data && send}
      onClose={onClose}
    >
      <p>This stops the stack's tasks, and removes these objects, the logs and the history for good.</p>
      <p>
        Named volumes stay. An anonymous volume goes with its task if nothing was written to it, or if it is at /tmp,
        /var/tmp, /var/log or /run.
      </p>
      {dropping.length > 0 && <Failure error={`all anonymous volumes of ${dropping.join(", ")} go, with their files`} />}
      <Failure error={error} />
      {data ? <Facts facts={Object.fromEntries(facts)} /> : !error && <p class="loading">Loading…</p>}
    </Confirm>
  );
}
