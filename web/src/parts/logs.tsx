// The output of tasks. The manager merges the replicas' lines; the search covers those that the page has kept.
// On request, the nodes search all that they have, which includes the last week's former tasks.
//
// The view follows the end. Scrolling up freezes it, so that a busy log doesn't take away the line being read.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { cluster } from "../api/cluster";
import { FEED_ITEMS_MAX, useFeed, type Parser } from "../api/hooks";
import { frameReader, lineReader } from "../api/stream";
import { clock, count, printable } from "../format";
import { hue, isLive, taskName } from "../model";
import { Failure, href } from "./basics";
import { useSearch } from "./lists";

const QUERY = "stdout=1&stderr=1&timestamps=1&details=1";
const LINES_SHOWN = 500;
const LINE_LENGTH_MAX = 4000;

/** A line of a log. A message of the daemon has neither time nor task. */
type Line = { time?: string; taskId?: string; text: string; isStderr: boolean };

const parseLines: Parser<Line> = (add, contentType) => {
  function take(raw: string, channel = 1) {
    const [prefix = "", time, taskId] = /^(\S+) \S*swarm\.task\.id=(\w+) /.exec(raw) ?? [];
    const text = raw.slice(prefix.length).trimEnd();
    const cut = text.length > LINE_LENGTH_MAX ? `${text.slice(0, LINE_LENGTH_MAX)}…` : text;
    add({ time, taskId, text: printable(cut), isStderr: channel !== 1 });
  }
  return contentType.includes("multiplexed") ? frameReader(take) : lineReader(take);
};

/** The last lines of a task, if it has written any. */
export function LastLines({ taskId }: { taskId: string }) {
  const { data, error } = useFeed(`/tasks/${taskId}/logs?${QUERY}&tail=5`, parseLines, { endless: false });
  if (error) return <p class="muted">Its log can't be read: {printable(error)}</p>;
  return data?.length ? <pre class="console">{data.map((line) => line.text).join("\n")}</pre> : null;
}

function LogLine({ line: { time, taskId = "", text, isStderr }, query }: { line: Line; query: string }) {
  const task = cluster.tasks.get(taskId);
  return useMemo(() => {
    const start = query ? text.toLowerCase().indexOf(query) : -1;
    const end = start + query.length;
    return (
      <div class={isStderr ? "line stderr" : "line"}>
        <time title={time}>{time && clock(time)}</time>
        <a href={href("tasks", taskId)} tabindex={-1} style={hue(task?.Slot ?? taskId.charCodeAt(1))}>
          {task ? taskName(task) : taskId.slice(0, 8)}
          {task && !isLive(task) && ` (${task.State})`}
        </a>
        <span>{start < 0 ? text : [text.slice(0, start), <mark>{text.slice(start, end)}</mark>, text.slice(end)]}</span>
      </div>
    );
  }, [task, query]);
}

/** `of` is the API's path of a service or a task, and `sources` its number of tasks. */
export function Logs({ of, sources, endless }: { of: string; sources: number; endless: boolean }) {
  const [tail] = useState(Math.ceil(FEED_ITEMS_MAX / Math.max(sources, 1))); // it counts for each task
  const [searched, setSearched] = useState<string>(); // the text that the nodes were asked for
  const follows = endless && searched === undefined;
  const which = searched === undefined ? `tail=${tail}&follow=${endless}` : `former=1&grep=${encodeURIComponent(searched)}`;
  const { data, error } = useFeed(`${of}/logs?${QUERY}&${which}`, parseLines, { endless: follows });
  const [frozen, setFrozen] = useState<Line[]>();
  const { field, query, matches } = useSearch("Search the logs");
  const lines = frozen ?? data ?? [];
  const found = lines.filter((line) => matches(line.text));
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => void (frozen || box.current!.scrollTo(0, box.current!.scrollHeight)), [data, frozen, query]);
  function scrolled() {
    const { scrollHeight, scrollTop, clientHeight } = box.current!;
    setFrozen(scrollHeight - scrollTop - clientHeight > 20 ? lines : undefined);
  }
  return (
    <>
      <div class="controls toolbar">
        {field}
        <span class="muted">
          {query && `${found.length} of `}
          {lines.length >= (searched === undefined ? tail : FEED_ITEMS_MAX) && "the last "}
          {data ? count(lines.length, "line") : !error && "Loading…"}
          {found.length > LINES_SHOWN && `; ${LINES_SHOWN} are shown`}
        </span>
        {of.startsWith("/services/") && searched !== query && (
          <button onClick={() => (setSearched(query), setFrozen(undefined))}>Search the last week</button>
        )}
        {searched !== undefined && (
          <button onClick={() => (setSearched(undefined), setFrozen(undefined))}>Show the newest</button>
        )}
        {frozen && follows && <button onClick={() => setFrozen(undefined)}>Follow again</button>}
        {frozen && frozen.at(-1)?.time !== data?.at(-1)?.time && <span class="muted">New lines have come.</span>}
      </div>
      <Failure error={error}>{follows && "The page keeps trying."}</Failure>
      <div class="console screen log" ref={box} onScroll={scrolled} tabindex={0} role="region" aria-label="Logs">
        {found.slice(-LINES_SHOWN).map((line) => (
          <LogLine key={line} line={line} query={query} />
        ))}
        {data && found.length === 0 && (query ? "No line matches." : "Nothing was written to stdout or stderr.")}
      </div>
    </>
  );
}
