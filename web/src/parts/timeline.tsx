// What has happened, in the managers' sentences. An entry leads to what tells more: a crash to the log of its moment.
// SPDX-License-Identifier: Apache-2.0
import { useMemo, useState } from "preact/hooks";
import { filters } from "../api/client";
import { cluster } from "../api/cluster";
import { useFeed, type Parser } from "../api/hooks";
import { lineReader } from "../api/stream";
import type { Labels } from "../api/types";
import { lastLook } from "../api/visits";
import { clock, moment, printable } from "../format";
import { href, Loaded, Section } from "./basics";

const NEWS_SHOWN = 8;

/** An event of Docker's API. */
export type Event = {
  Type: string;
  Action: string;
  Actor: { ID: string; Attributes: Labels };
  time: number;
  timeNano: number;
};

/** One line of a timeline. Times are in ms; `last` is that of the last of `count` repetitions. */
export type Entry = { id: string; time: number; last: number; count: number; level: string; text: string; to?: string };

/** The events of these types since a time in ms, and those that follow. */
export function useEvents(since: number, types: string[]) {
  const parse: Parser<Event> = (add) => lineReader((line) => add(JSON.parse(line)));
  return useFeed(`/events?since=${Math.floor(since / 1000)}&${filters({ type: types })}`, parse, { endless: true });
}

function addressOf({ kind, level, service = "", stack, node = "" }: Labels, time: number): string | undefined {
  const services = [...cluster.services.values()];
  if (services.some(({ Name }) => Name === service))
    return level === "critical" || kind === "crash"
      ? href("services", service, "logs", String(Math.round(time)))
      : href("services", service);
  if (kind === "deploy" && stack) return href("stacks", stack);
  if (kind === "backup") return href("backups");
  const found = [...cluster.nodes.values()].find(({ Name }) => Name === node);
  return kind === "node" && found ? href("nodes", found.ID) : undefined;
}

/** The entries among the events, oldest first. A repetition that arrives later joins its entry. */
export function entriesOf(events: Event[]): Entry[] {
  const entries = new Map<string, Entry>();
  for (const { Actor, timeNano } of events.filter(({ Type }) => Type === "timeline")) {
    const { text = "", level = "info", count = 1, last: lastText } = Actor.Attributes;
    const time = timeNano / 1e6;
    const last = lastText ? Date.parse(lastText) : time;
    const known = entries.get(Actor.ID);
    if (!known) {
      const to = addressOf(Actor.Attributes, time);
      entries.set(Actor.ID, { id: Actor.ID, time, last, count: Number(count), level, text, to });
    } else if (last > known.last + 1) {
      Object.assign(known, { last, count: known.count + Number(count) });
    }
  }
  return [...entries.values()].sort((a, b) => a.time - b.time);
}

/** Lists entries in their order. */
export const Timeline = ({ entries }: { entries: Entry[] }) => (
  <ol class="card timeline">
    {entries.map(({ id, time, last, count, level, text, to }) => (
      <li key={id} class={level}>
        <time>{moment(time)}</time>
        <span>
          {to ? <a href={to}>{printable(text)}</a> : printable(text)}
          {count > 1 && <small>{` ${count} times${last > time + 1000 ? `, until ${clock(last)}` : ""}`}</small>}
        </span>
      </li>
    ))}
  </ol>
);

/** The newest entries, of which trouble comes before all else, and a button for the rest. */
export function Digest({ entries }: { entries: Entry[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const isTrouble = ({ level }: Entry) => Number(level === "critical" || level === "warning");
  const chosen = new Set([...entries].sort((a, b) => isTrouble(a) - isTrouble(b)).slice(-NEWS_SHOWN));
  return (
    <>
      <Timeline entries={showsAll ? entries : entries.filter((entry) => chosen.has(entry))} />
      {!showsAll && entries.length > chosen.size && (
        <button class="more quiet" onClick={() => setShowsAll(true)}>
          Show all {entries.length}
        </button>
      )}
    </>
  );
}

/** What has happened since the user last looked at the page. */
export function News() {
  const since = lastLook();
  const answer = useEvents(since, ["timeline"]);
  const entries = useMemo(() => entriesOf(answer.data ?? []), [answer.data, cluster.services.size]);
  return (
    <Section title={`What has happened since ${moment(since)}`}>
      <Loaded answer={answer}>
        {() =>
          entries.length > 0 ? (
            <Digest entries={entries} />
          ) : (
            <p class="about">
              Nothing. See the <a href={href("events")}>earlier events</a>.
            </p>
          )
        }
      </Loaded>
    </Section>
  );
}
