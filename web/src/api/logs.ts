// Fetches the lines of a service or a task: the newest as a feed, and any others as a page around a point in time.
//
// A line's time is its address. Times stay text, with nine decimals, because a Date would round many lines to the
// same one. Every answer says whose logs it lacks.
// SPDX-License-Identifier: Apache-2.0
import { useState } from "preact/hooks";
import { printable } from "../format";
import { messageOf } from "./client";
import { cluster } from "./cluster";
import { useAbortable, useFeed, type Answer } from "./hooks";
import { frameReader, stream } from "./stream";

const PATH = "/skep/v1/task-logs?stdout=1&stderr=1&timestamps=1&origin=names&id-digits=64&missing=1";
const LINE_LENGTH_MAX = 4000;
/** How many lines a page has. */
export const PAGE_LINES = 500;
/** The steps in which older lines are looked for. One request for all would read each former task's log. */
const LOOK_BACK_MS = [60_000, 3_600_000, 86_400_000, Infinity];

/** `origin` is the task's name, such as "web.2". */
export type Line = { time: string; origin: string; taskId: string; text: string; isStderr: boolean };

/** `missing` says which logs couldn't be read, and why. */
export type Log = Answer<Line[]> & { missing?: string; hasOlder?: boolean; hasNewer?: boolean };

/** Unix milliseconds as the time of a line. */
export const lineTime = (ms: number) => new Date(ms).toISOString().replace("Z", "000000Z");

function logReader(add: (line: Line) => void, lacks: (missing: string) => void) {
  return frameReader((raw, channel) => {
    if (channel === 3) return lacks(raw.trim());
    const [prefix = "", time = "", name = "", taskId = "", node] = /^(\S+) (\S+?)\.(\w+)@(.*?) {4}\| /.exec(raw) ?? [];
    const origin = name.endsWith(".0") ? name.slice(0, -1) + node : name; // a global service's tasks have no slot
    const text = raw.slice(prefix.length).trimEnd();
    const cut = text.length > LINE_LENGTH_MAX ? `${text.slice(0, LINE_LENGTH_MAX)}…` : text;
    add({ time, origin: printable(origin), taskId, text: printable(cut), isStderr: channel !== 1 });
  });
}

/** The last `tail` lines of each task of `id`, and with `endless` also those that follow. */
export function useNewestLines(id: string, tail: number, { endless }: { endless: boolean }): Log {
  const [missing, setMissing] = useState("");
  const path = `${PATH}&of=${id}&tail=${tail}&follow=${endless}`;
  return { ...useFeed<Line>(path, (add) => logReader(add, setMissing), { endless }), missing };
}

async function readPage(id: string, time: string | undefined, grep: string, signal: AbortSignal): Promise<Log> {
  const count = time ? PAGE_LINES / 2 : PAGE_LINES; // on each side
  let missing = "";
  const read = (range: string, add: (line: Line) => void, stop = signal) =>
    stream(`${PATH}&of=${id}&former=1&grep=${encodeURIComponent(grep)}&${range}`, {
      signal: stop,
      open: () => logReader(add, (text) => (missing = text || missing)),
    });

  async function before() {
    const end = time ? Date.parse(time) : Date.now() + cluster.clockOffsetMs;
    let lines: Line[] = [];
    let until = time ?? "";
    for (const span of LOOK_BACK_MS) {
      const since = span < end ? lineTime(end - span) : "";
      const older: Line[] = [];
      // The nodes take the tail before they search, so a search can't ask for one.
      await read(`since=${since}&until=${until}&tail=${grep ? "all" : count + 1}`, (line) => {
        if (lines[0] && line.time >= lines[0].time) return;
        if (older.push(line) > 4 * count) older.splice(0, 2 * count);
      });
      lines = [...older, ...lines];
      if (lines.length > count || !since || signal.aborted) break;
      until = since;
    }
    return lines;
  }
  async function after(since: string) {
    const lines: Line[] = [];
    const enough = new AbortController();
    signal.addEventListener("abort", () => enough.abort());
    const add = (line: Line) => line.time > since && lines.push(line) > count && enough.abort();
    await read(`since=${since}`, add, enough.signal);
    return lines;
  }

  const [older, newer] = await Promise.all([before(), time ? after(time) : []]);
  const data = [...older.slice(-count), ...newer.slice(0, count)];
  return { data, missing, hasOlder: older.length > count, hasNewer: newer.length > count };
}

/** The lines around `time`, or else the last ones, also of former tasks. With `grep`, only the matches. */
export function useLinesAround(id: string, time: string | undefined, grep: string): Log {
  const [log, setLog] = useState<Log>({});
  useAbortable(
    async (signal) => {
      const next = await readPage(id, time, grep, signal).catch((error) => ({ error: messageOf(error) }));
      if (!signal.aborted) setLog(next);
    },
    [id, time, grep, cluster.resets],
  );
  return log;
}
