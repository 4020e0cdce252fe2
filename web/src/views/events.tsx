// Two weeks of what has happened, between the requests that say who asked for it.
// SPDX-License-Identifier: Apache-2.0
import { useMemo } from "preact/hooks";
import { cluster } from "../api/cluster";
import { FEED_ITEMS_MAX } from "../api/hooks";
import type { Labels } from "../api/types";
import { imageName } from "../format";
import { taskName } from "../model";
import { Empty, Heading, Loaded } from "../parts/basics";
import { useFirst, useSearch } from "../parts/lists";
import { entriesOf, Timeline, useEvents, type Entry, type Event } from "../parts/timeline";

// A request may name its object by an id. Docker's own events have the names, also of removed objects.
const TYPES = ["timeline", "audit", "service", "network", "secret", "config"];
const VERBS: Labels = {
  create: "created",
  update: "updated",
  remove: "removed",
  deploy: "deployed",
  rollback: "rolled back",
  exec: "ran a command in",
};
const REQUESTS: Labels = {
  "POST /swarm/init": "created the cluster",
  "POST /skep/v1/https/settings": "changed the settings of HTTPS",
  "POST /skep/v1/ui/links": "made a link to this page",
};

/** Puts the usual requests into words. Others stay as they were sent. */
function requestEntry({ Action, Actor, timeNano }: Event, names: Map<string, string | undefined>): Entry {
  const { user, status: _, service, rollback, ...rest } = Actor.Attributes;
  const [, method, type, last = ""] =
    /^(\w+) \/(\w+)s\/(?:[^/]+\/)?([^/]+)$/.exec(Action.replace("/skep/v1/stacks", "/stacks")) ?? [];
  const verb = rollback === "previous" ? "rolled back" : VERBS[method === "DELETE" ? "remove" : last];
  if (last === "update") delete rest.image; // it is sent even if it stays; a new one has an entry of its own
  const task = cluster.tasks.get(Actor.ID);
  const name = service ?? (task ? taskName(task) : (names.get(Actor.ID) ?? Actor.ID));
  const details = Object.entries(rest).map(([key, value]) => `${key} ${imageName(value)}`);
  const what = verb ? `${verb} ${type} ${name}` : (REQUESTS[Action] ?? Action);
  const text = `${user} ${what}${details.length > 0 ? ` (${details.join(", ")})` : ""}.`;
  return { id: timeNano + text, time: timeNano / 1e6, last: 0, count: 1, level: "request", text };
}

const isRequest = ({ Type, Action, Actor }: Event) =>
  Type === "audit" &&
  !Action.startsWith("POST /exec/") &&
  Action !== "POST /skep/v1/compose" &&
  !("dry-run" in Actor.Attributes);

/** Newest first. Leaves out previews. */
function allEntriesOf(events: Event[]): Entry[] {
  const names = new Map<string, string | undefined>([...cluster.nodes.values()].map(({ ID, Name }) => [ID, Name]));
  for (const { Type, Actor } of events) if (Type !== "audit") names.set(Actor.ID, Actor.Attributes.name);
  const requests = events.filter(isRequest).map((event) => requestEntry(event, names));
  return [...entriesOf(events), ...requests].sort((a, b) => a.time - b.time).reverse();
}

/** The view at #/events. */
export function Events() {
  const { field, matches } = useSearch("Search events");
  const story = useEvents(1000, TYPES.slice(0, 1));
  const requests = useEvents(1000, TYPES.slice(1));
  const entries = useMemo(
    () => allEntriesOf([...(story.data ?? []), ...(requests.data ?? [])]),
    [story.data, requests.data],
  );
  const [shown, more] = useFirst(
    entries.filter(({ text }) => matches(text)),
    100,
  );
  const isCut = [story, requests].some(({ data }) => data?.length === FEED_ITEMS_MAX);
  return (
    <>
      <Heading title="Events" about="What has happened in the last two weeks, and who asked for it.">
        {field}
      </Heading>
      <Loaded answer={{ data: story.data, error: story.error ?? requests.error }}>
        {() =>
          shown.length > 0 ? (
            <Timeline entries={shown} />
          ) : (
            <Empty>No such events yet. New ones appear here as they happen.</Empty>
          )
        }
      </Loaded>
      {more || (isCut && <Empty command="skep events --since 336h">There are more than the page can hold.</Empty>)}
    </>
  );
}
