// Draws the lines of a log, with what a search has found in them, and a mark at one point in time.
// SPDX-License-Identifier: Apache-2.0
import { useMemo } from "preact/hooks";
import { cluster, knowsTasks } from "../api/cluster";
import type { Line, Log } from "../api/logs";
import { moment } from "../format";
import { hue, isLive } from "../model";
import { href } from "./basics";

/** Finds a plain text in any case, by the same rules as the nodes. */
export const searchFor = (text: string) => new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "iu");

/** Writing a date is slow, and the lines of a flood share their second. */
let last = { second: "", text: "" };
function momentOf(time: string) {
  const second = time.slice(0, 19);
  if (second !== last.second) last = { second, text: moment(time) };
  return last.text;
}

type Shared = {
  /** The text to highlight. */
  query: string;
  /** Shows the surroundings of a line. Without it, lines take no clicks. */
  open?: (line: Line) => void;
};

function LogLine({ line, query, open, isMarked }: Shared & { line: Line; isMarked: boolean }) {
  const { time, origin, taskId, text, isStderr } = line;
  const task = cluster.tasks.get(taskId);
  return useMemo(() => {
    const match = query ? searchFor(query).exec(text) : null;
    const end = match ? match.index + match[0].length : 0;
    const parts = match && [text.slice(0, match.index), <mark>{match[0]}</mark>, text.slice(end)];
    const classes = ["line", isStderr && "stderr", open && "found", isMarked && "marked"];
    const state = task ? !isLive(task) && task.State : knowsTasks() && "former";
    const when = <time title={time}>{momentOf(time)}</time>;
    function clicked({ target }: MouseEvent) {
      const isSelecting = !(target as Element).closest("button") && String(getSelection());
      if (!isSelecting && !(target as Element).closest("a[href]")) open?.(line);
    }
    return (
      <div class={classes.filter(Boolean).join(" ")} onClick={clicked}>
        {open ? <button title="Show the lines around this one">{when}</button> : when}
        <a href={task && href("tasks", taskId)} tabindex={-1} style={hue(task?.Slot ?? taskId.charCodeAt(1))}>
          {origin}
          {state && ` (${state})`}
        </a>
        <span>{parts ?? text}</span>
      </div>
    );
  }, [task, query, open, isMarked]);
}

/** The line of the time `mark` stands out. If no line has that time, a rule stands in its place. */
export function LogLines({ lines, log, mark, ...shared }: Shared & { lines: Line[]; log: Log; mark?: string }) {
  const rows = lines.map((line) => <LogLine key={line} line={line} isMarked={line.time === mark} {...shared} />);
  if (!mark || !log.data) return <>{rows}</>;
  const earlier = lines.filter((line) => line.time < mark).length;
  const isElsewhere = (earlier === 0 && log.hasOlder) || (earlier === lines.length && log.hasNewer);
  if (!isElsewhere && lines[earlier]?.time !== mark) {
    rows.splice(earlier, 0, <div key="mark" class="moment marked">{moment(mark)}</div>);
  }
  return <>{rows}</>;
}
