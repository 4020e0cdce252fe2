// The output of tasks, merged by time. The view shows either the newest lines, or one page of earlier ones.
//
// The newest lines are followed. Scrolling up freezes them, so that a busy log doesn't take away the line being read.
// A page is the lines around a point in time. That serves older lines, a match's surroundings and a link to a moment.
// Typing filters the lines that are loaded. On request, the nodes search all that they have, also of former tasks.
// SPDX-License-Identifier: Apache-2.0
import type { ComponentChildren } from "preact";
import { useCallback, useLayoutEffect, useRef, useState } from "preact/hooks";
import { FEED_ITEMS_MAX } from "../api/hooks";
import { lineTime, PAGE_LINES, useLinesAround, useNewestLines, type Line, type Log } from "../api/logs";
import { count, printable } from "../format";
import { Failure, type Children } from "./basics";
import { useSearch } from "./lists";
import { LogLines, searchFor } from "./log_lines";

/** The last lines of a task, if it has written any. */
export function LastLines({ taskId }: { taskId: string }) {
  const { data, error, missing } = useNewestLines(taskId, 5, { endless: false });
  const problem = error || missing;
  if (problem) return <p class="muted">Its log can't be read: {printable(problem)}</p>;
  return data?.length ? <pre class="console">{data.map((line) => line.text).join("\n")}</pre> : null;
}

/** A page of earlier lines. */
interface Place {
  /** The middle of the page. Without it, the page is the log's last. */
  time?: string;
  /** The time of the moment or the line that the user came for. */
  mark?: string;
  /** The nodes send only the lines with this text. */
  grep?: string;
  /** For the surroundings of a match: the text that found it, and where. */
  match?: { query: string; place?: Place };
}

/** What both kinds of view get. `tools` begins with the field that holds `query`. */
type Common = { id: string; query: string; tools: ComponentChildren; go(place?: Place): void };

function matching(lines: Line[], query: string) {
  const search = searchFor(query);
  return query ? lines.filter((line) => search.test(line.text)) : lines;
}

const Toolbar = ({ log, retries, children }: { log: Log; retries?: boolean } & Children) => (
  <>
    <div class="controls toolbar">{children}</div>
    <Failure error={log.error}>{retries && "The page keeps trying."}</Failure>
    <Failure error={log.missing} />
  </>
);

/** Says why no line is shown. It claims nothing about logs that couldn't be read. */
function whyNone({ data, error, missing }: Log, query: string, otherwise: string) {
  if (!data || error) return null;
  if (missing) return `The logs that could be read have no ${query && "such "}line.`;
  return otherwise;
}

const CONSOLE = { class: "console screen log", tabindex: 0, role: "region", "aria-label": "Logs" } as const;

function Newest({ id, query, tools, go, sources, endless }: Common & { sources: number; endless: boolean }) {
  const [tail] = useState(Math.ceil(FEED_ITEMS_MAX / Math.max(sources, 1))); // it counts for each task
  const log = useNewestLines(id, tail, { endless });
  const [frozen, setFrozen] = useState<Line[]>();
  const lines = frozen ?? log.data ?? [];
  const found = matching(lines, query);
  const shown = found.slice(-PAGE_LINES);
  const open = useCallback(({ time }: Line) => go({ time, mark: time, match: { query } }), [query]);
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    if (!frozen) box.current!.scrollTo(0, box.current!.scrollHeight);
  }, [log.data, frozen, query]);
  function scrolled() {
    const { scrollHeight, scrollTop, clientHeight } = box.current!;
    setFrozen(scrollHeight - scrollTop - clientHeight > 20 ? lines : undefined);
  }
  const none = query ? "No line matches among the newest." : "Nothing was written to stdout or stderr.";
  return (
    <>
      <Toolbar log={log} retries={endless}>
        {tools}
        <span class="muted">
          {query && `${found.length} of `}
          {lines.length >= tail && "the last "}
          {log.data ? count(lines.length, "line") : !log.error && "Loading…"}
          {found.length > PAGE_LINES && `; ${PAGE_LINES} are shown`}
        </span>
        {frozen && endless && <button onClick={() => setFrozen(undefined)}>Follow again</button>}
        {frozen && frozen.at(-1)?.time !== log.data?.at(-1)?.time && <span class="muted">New lines have come.</span>}
      </Toolbar>
      <div {...CONSOLE} ref={box} onScroll={scrolled}>
        {log.data && <button onClick={() => go({ time: shown[0]?.time, grep: query })}>Older lines</button>}
        <LogLines lines={shown} log={log} query={query} open={query ? open : undefined} />
        {shown.length === 0 && whyNone(log, query, none)}
      </div>
    </>
  );
}

function Earlier({ id, query, tools, go, place }: Common & { place: Place }) {
  const { time, mark, grep = "", match } = place;
  const log = useLinesAround(id, time, grep);
  const lines = log.data ?? [];
  const filter = query === grep || query === match?.query ? "" : query;
  const shown = matching(lines, filter);
  const open = useCallback(
    ({ time }: Line) => go({ time, mark: time, match: { query, place: { ...place, time } } }),
    [query],
  );
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const screen = box.current!;
    const rows = screen.querySelectorAll<HTMLElement>(".line, .moment");
    const middle = time && rows[shown.filter((line) => line.time < time).length];
    screen.scrollTo(0, middle ? middle.offsetTop - screen.clientHeight / 2 : screen.scrollHeight);
  }, [log.data, filter]);
  const none = filter ? "No line matches among those loaded." : grep ? "No line matches." : "No line is kept.";
  return (
    <>
      <Toolbar log={log}>
        {tools}
        <span class="muted">
          {filter && `${shown.length} of `}
          {log.data ? count(lines.length, grep ? "matching line" : "line") : !log.error && "Loading…"}
          {grep && shown.length > 0 && "; a click on a line shows its surroundings"}
        </span>
        {(log.error || log.missing) && <button onClick={() => go({ ...place })}>Try again</button>}
      </Toolbar>
      <div {...CONSOLE} ref={box}>
        {log.hasOlder && <button onClick={() => go({ ...place, time: lines[0]!.time })}>Older lines</button>}
        {!log.hasOlder && !log.missing && !grep && shown.length > 0 && <div class="edge">No older line is kept.</div>}
        <LogLines lines={shown} log={log} mark={mark} query={query} open={grep || filter ? open : undefined} />
        {shown.length === 0 && whyNone(log, filter || grep, none)}
        {log.hasNewer && <button onClick={() => go({ ...place, time: lines.at(-1)!.time })}>Newer lines</button>}
      </div>
    </>
  );
}

interface LogsProps {
  /** The API's path of a service or a task. */
  of: string;
  /** Its number of tasks. */
  sources: number;
  endless: boolean;
  /** Opens the view at this moment, in Unix milliseconds. It is the last part of the address. */
  at?: number;
}

function LogView({ of, sources, endless, at }: LogsProps) {
  const start = at && new Date(at).getTime() > 0 ? lineTime(at) : undefined;
  const [place, go] = useState<Place | undefined>(start ? { time: start, mark: start } : undefined);
  const { field, typed: query } = useSearch("Search the logs");
  const [, kind, id = ""] = of.split("/");
  function showNewest() {
    go(undefined);
    if (start) location.hash = location.hash.replace(/\/\d+$/, ""); // so that a reload shows them too
  }
  const tools = (
    <>
      {field}
      {query !== place?.grep && query !== place?.match?.query && (query || !place || place.grep) && (
        <button onClick={() => go({ grep: query })}>
          Search {kind === "tasks" ? "the whole log" : "the last week"}
        </button>
      )}
      {place?.match && <button onClick={() => go(place.match!.place)}>Back to the matches</button>}
      {place && <button onClick={showNewest}>Show the newest</button>}
    </>
  );
  const common = { id, query, tools, go };
  if (!place) return <Newest {...common} sources={sources} endless={endless} />;
  return <Earlier key={place} {...common} place={place} />;
}

/** The logs of a service or a task. */
export const Logs = (props: LogsProps) => <LogView key={`${props.of}/${props.at}`} {...props} />;
