// The standby copies of local volumes, and the button that promotes one after a crash.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { Confirm } from "../actions/dialog";
import { call, refusal } from "../api/client";
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import { duration, moment, printable, shell } from "../format";
import type { Tone } from "../model";
import { Badge, Failure, Message, Section } from "../parts/basics";
import { Table } from "../parts/lists";

/** An element of GET /skep/v1/standbys. Durations are nanoseconds. */
export type Standby = {
  ID: string;
  Name: string;
  Volumes: string[];
  Services: string[];
  Node: string;
  Hostname: string;
  State: string;
  /** Empty for a user of some stacks. */
  Problem: string;
  /** Tells of a recent promotion without a person. */
  Promotion: string;
  CanPromote: boolean;
  HasLeft: boolean;
  Copy: { Node: string; Hostname: string; TakenAt: string; Age: number } | null;
};

const TONES: Record<string, Tone> = { ok: "ok", checking: "busy", copying: "busy", moving: "busy", down: "critical" };

const toneOf = ({ State, Problem }: Standby) => (State === "ok" && Problem ? "warning" : (TONES[State] ?? "warning"));
const ageOf = ({ Copy }: Standby) => duration(Math.ceil(Copy!.Age / 1e9) * 1000);

/** Asks before the copy becomes the live volume. Requires `CanPromote`. */
export function Promote({ standby, onClose }: { standby: Standby; onClose(): void }) {
  const { ID, Name, Hostname, Copy } = standby;
  return (
    <Confirm
      verb="Promote"
      name={Name}
      role="admin"
      destroys
      command={shell("skep", "standby", "promote", Name)}
      send={() => call("POST", `/skep/v1/standbys/${ID}/promote?to=${Copy!.Node}`).then(() => {})}
      onClose={onClose}
    >
      <p>
        {Name} will start on {printable(Copy!.Hostname)}, from its copy of {moment(Copy!.TakenAt)}. All that it wrote later will be missing.
      </p>
      {standby.State === "down" && !standby.HasLeft && (
        <p>
          That is the last {ageOf(standby)} before {printable(Hostname)} fell silent. If that node is only cut off, {Name} may still run and write there. When it returns, it keeps its data as a spare volume.
        </p>
      )}
    </Confirm>
  );
}

/** Shows nothing while no service has the label skep.standby. */
export function Standbys() {
  const [promoting, setPromoting] = useState<Standby>();
  const [closed, setClosed] = useState(0);
  const version = `${cluster.listsVersion} ${cluster.status.Problems.length} ${closed}`;
  const { data, error } = useGet<Standby[]>("/skep/v1/standbys", { version, poll: true });
  if (!data?.length) return <Failure error={error} />;
  return (
    <Section title="Standby copies">
      <Failure error={error} />
      <Table
        rows={data}
        id={({ ID }) => ID}
        empty={null}
        columns={{
          Replica: ({ Name }) => Name,
          Volumes: ({ Volumes }) => Volumes.join(", "),
          Node: ({ Hostname }) => printable(Hostname),
          Standby: (one) => one.Copy && `${printable(one.Copy.Hostname)}, ${ageOf(one)} behind`,
          State: (one) => (
            <>
              <Badge tone={toneOf(one)} text={one.State} />
              {[one.Problem, one.Promotion].filter(Boolean).map((text) => (
                <div>
                  <Message text={text} />
                </div>
              ))}
            </>
          ),
          ...(!refusal("admin") && {
            "": (one: Standby) =>
              one.CanPromote && (
                <button class="danger" onClick={() => setPromoting(one)}>
                  Promote
                </button>
              ),
          }),
        }}
      />
      {promoting && <Promote standby={promoting} onClose={() => (setPromoting(undefined), setClosed(closed + 1))} />}
    </Section>
  );
}
