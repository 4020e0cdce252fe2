// Backups: what none of them covers, the schedule, how the last runs went, and each volume's newest copy.
//
// The view only reads. features/backup/messages.hpp explains the fields: an unset time or id is "".
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "../api/cluster";
import { useGet } from "../api/hooks";
import { ago, byName, bytes, duration, fromNow, printable } from "../format";
import { nodeName } from "../model";
import { Age, Badge, Empty, Facts, Heading, Loaded, Message, Section, ServiceNames } from "../parts/basics";
import { Table } from "../parts/lists";
import { Problems } from "../parts/problems";

type Run = { StartedAt: string; EndedAt: string; Backup: string; Complete: boolean; Bytes: number; Failure: string };
type Settings = Record<"Schedule" | "Keep" | "NextRun" | "RunningOn" | "Progress", string> & {
  On: boolean;
  Runs: Run[];
  Pauses: { Service: string; Duration: number }[];
};
type Coverage = Record<"Name" | "Kind" | "Node" | "Hostname" | "Method" | "CopiedAt", string> &
  Record<"HasCommand" | "Uncovered" | "Lost" | "LackedRoom" | "Unasked", boolean> & { Services: string[]; Bytes: number };

const idOf = ({ Name, Kind, Node }: Coverage) => `${Name} ${Kind} ${Node}`;

const VOLUME_COLUMNS = {
  "Volume or folder": ({ Name }: Coverage) => printable(Name),
  Node: ({ Kind, Hostname }: Coverage) => (Kind === "local" ? printable(Hostname) : `${Kind} volume`),
  Services: ({ Services }: Coverage) => <ServiceNames names={Services} />,
};

const RUN_COLUMNS = {
  Started: (run: Run) => <Age time={run.StartedAt} />,
  Duration: (run: Run) => duration(Date.parse(run.EndedAt) - Date.parse(run.StartedAt)),
  Result: ({ Complete, Backup, Failure }: Run) => (
    <>
      {Complete && <Badge tone={Failure ? "warning" : "ok"} text="complete" />}
      {!Complete && <Badge tone={Backup ? "warning" : "critical"} text={Backup ? "partial" : "failed"} />}
      <div>{Failure && <Message text={Failure} />}</div>
    </>
  ),
  Backup: (run: Run) => run.Backup && <code>{printable(run.Backup)}</code>,
  Size: (run: Run) => run.Backup && bytes(run.Bytes),
};

/** `Uncovered` is set only while a service uses the data, but the files outlive the service. */
function remedy({ Method, Uncovered }: Coverage): string {
  if (Method) return "turn backups on";
  return `${Uncovered ? "add" : "no service uses it: give the volume"} the label \`skep.backup=pause\``;
}

function Uncovered({ volumes, settings }: { volumes: Coverage[]; settings: Settings }) {
  const rows = volumes.filter((one) => !one.Lost && (!one.Method || (!settings.On && one.Method !== "off")));
  if (rows.length === 0) return null;
  const columns = { ...VOLUME_COLUMNS, "To save it": (one: Coverage) => <Message text={remedy(one)} /> };
  return (
    <Section title="Not covered by any backup">
      <p class="notice">
        This data isn't being saved. A label goes on its service, or else on the volume. Use{" "}
        <code>skep.backup=off</code> for data that needs no backup.
      </p>
      <Table rows={rows} id={idOf} step={10} empty={null} columns={columns} />
    </Section>
  );
}

function Schedule({ settings: { On, Schedule, Keep, NextRun, RunningOn, Progress } }: { settings: Settings }) {
  if (!On) return <Empty command="skep backup init REPOSITORY">Backups are off. An admin can turn them on.</Empty>;
  const Running = RunningOn && `on ${nodeName(RunningOn)}${Progress && `: ${Progress}`}`;
  const isDue = Date.parse(NextRun) <= Date.now() + cluster.clockOffsetMs;
  const next = NextRun && (isDue ? `was due ${ago(NextRun)}` : fromNow(NextRun));
  return <Facts facts={{ Running, Schedule, "Next run": next, Keep }} />;
}

function newestCopy(one: Coverage, lastRun?: Run) {
  const isOld = lastRun && Date.parse(one.CopiedAt) < Date.parse(lastRun.StartedAt);
  const marks = [
    one.Lost && <Badge tone="critical" text="the data is lost" />,
    isOld && <Badge tone="warning" text="older than the last run" />,
    // A live copy pauses nothing, so it needs no staging copy.
    one.LackedRoom && one.Method !== "live" && <Badge tone="warning" text="long pause: no room for staging" />,
  ];
  return (
    <>
      {one.CopiedAt ? [<Age time={one.CopiedAt} />, `, ${bytes(one.Bytes)}`] : <span class="muted">no copy</span>}
      {marks.map((mark) => mark && <div>{mark}</div>)}
    </>
  );
}

function Report({ settings, volumes }: { settings: Settings; volumes: Coverage[] }) {
  const { Runs, Pauses } = settings;
  return (
    <>
      <Uncovered volumes={volumes} settings={settings} />
      <Problems problems={cluster.status.Problems.filter(({ Check }) => Check === "backups")} />
      <section aria-label="Schedule">
        <Schedule settings={settings} />
      </section>
      {Runs.length > 0 && (
        <Section title="Last runs">
          <Table rows={[...Runs].reverse()} id={(run) => run.StartedAt} step={5} empty={null} columns={RUN_COLUMNS} />
        </Section>
      )}
      {Pauses.length > 0 && (
        <Section title="Pauses in the last backup">
          <Table
            rows={[...Pauses].sort((a, b) => b.Duration - a.Duration)}
            id={(pause) => pause.Service}
            step={5}
            empty={null}
            columns={{
              Service: (one) => <ServiceNames names={[one.Service]} />,
              "Paused for": (one) => duration(one.Duration / 1e6),
            }}
          />
        </Section>
      )}
      <Section title="Volumes and folders">
        <Table
          rows={volumes}
          id={idOf}
          empty={<Empty>No service has a volume or a bound folder yet.</Empty>}
          columns={{
            ...VOLUME_COLUMNS,
            Method: ({ Method, HasCommand, Unasked }) =>
              (Method || "no label") + (HasCommand ? ", after a command" : Unasked ? ", at most 10 s" : ""),
            "Newest copy": (one) => newestCopy(one, Runs.at(-1)),
          }}
        />
      </Section>
    </>
  );
}

/** The view at #/backups. */
export function Backups() {
  const check = cluster.status.Checks.find(({ Name }) => Name === "backups");
  const options = { version: JSON.stringify(check), poll: true }; // the check changes when a run starts or ends
  const settings = useGet<Settings>("/skep/v1/backups", options);
  const volumes = useGet<Coverage[]>("/skep/v1/backups/volumes", options);
  const data = settings.data && volumes.data && { settings: settings.data, volumes: byName(volumes.data) };
  return (
    <>
      <Heading title="Backups" about="They save the cluster's state, all local data, and shared data that has a label." />
      <Loaded answer={{ data, error: settings.error ?? volumes.error }}>{(both) => <Report {...both} />}</Loaded>
    </>
  );
}
