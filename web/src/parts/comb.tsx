// One node's tasks as cells of a honeycomb, filled from the centre.
//
// A task keeps its cell, so only real changes move. A task that replaces one on a dead or drained node flies in from
// there. Cells aren't stops of the Tab key: the node's view has the same links in a table.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { cluster, tasksOf } from "../api/cluster";
import type { Task } from "../api/types";
import { prose } from "../format";
import { colourOf, newestFirst, problemsOf, runs, slotOf, taskName, taskState } from "../model";
import { href } from "./basics";

const HEXAGON =
  "m-3-20.3q3-1.7 6 0l13 7.6q3 1.7 3 5.2v15q0 3.5-3 5.2l-13 7.6q-3 1.7-6 0l-13-7.6q-3-1.7-3-5.2v-15q0-3.5 3-5.2z";
const STEP = { x: 42, y: 36.4 };
const LABELLED_RINGS_MAX = 2;

type Point = { x: number; y: number };

/** The cells of a comb with so many rings around a row of three, innermost first. */
export function cellsOf(rings: number): Point[] {
  const cells = [];
  for (let row = -rings; row <= rings; row++) {
    const reach = rings + 1 - Math.abs(row) / 2;
    for (let column = -reach; column <= reach; column++) cells.push({ x: column * STEP.x, y: row * STEP.y });
  }
  return cells.sort((a, b) => Math.hypot(a.x, a.y * 1.2) - Math.hypot(b.x, b.y * 1.2));
}

/** Gives each task a cell's index. If cells are short, tasks that don't run come first. */
function seat(tasks: Task[], capacity: number, before?: Map<string, number>): Map<string, number> {
  const shown = [...tasks.filter((task) => !runs(task)), ...tasks.filter(runs)].slice(0, capacity);
  const ids = new Set(shown.sort((a, b) => a.Service.localeCompare(b.Service)).map((task) => task.ID));
  const seats = new Map([...(before ?? [])].filter(([id, index]) => ids.has(id) && index < capacity));
  const taken = new Set(seats.values());
  let free = 0;
  for (const id of ids) {
    while (taken.has(free)) free++;
    if (!seats.has(id)) seats.set(id, free++);
  }
  return seats;
}

function arrive(task: Task, cell: SVGGElement) {
  if (matchMedia("(prefers-reduced-motion)").matches) return;
  const [former] = tasksOf(task.Service)
    .filter((other) => other !== task && slotOf(other) === slotOf(task))
    .sort(newestFirst);
  const node = cluster.nodes.get(former?.Node ?? "");
  const wasEvicted = node && (node.State === "down" || node.Availability === "drain");
  const from = wasEvicted && document.getElementById(`cell-${former!.ID}`)?.getBoundingClientRect();
  if (!from) return void cell.animate({ scale: [0, 1] }, { duration: 350, easing: "ease-out" });
  const start = new DOMPoint(from.x + from.width / 2, from.y + from.height / 2).matrixTransform(
    cell.getScreenCTM()!.inverse(),
  );
  cell.animate(
    { translate: [`${start.x}px ${start.y}px`, "0 0"] },
    { duration: 1400, easing: "ease-in-out", id: "move" },
  );
}

function Cell({ task, at, animated, labelled }: { task: Task; at: Point; animated: boolean; labelled: boolean }) {
  const cell = useRef<SVGGElement>(null);
  useLayoutEffect(() => void (animated && arrive(task, cell.current!)), []);
  const { tone, text } = taskState(task);
  const isFailing = tone === "busy" && problemsOf(task.Service).length > 0;
  const service = cluster.services.get(task.Service);
  return (
    <a href={href("tasks", task.ID)} tabindex={-1} style={{ translate: `${at.x}px ${at.y}px` }}>
      <g
        ref={cell}
        id={`cell-${task.ID}`}
        class={`cell ${isFailing ? "critical" : tone}`}
        style={colourOf(task.Service)}
      >
        <title>{prose(`${taskName(task)}: ${task.Error ?? text}`)}</title>
        <path d={`M0 0${HEXAGON}`} />
        {labelled && <text>{service?.Name.replace(`${service.Stack}_`, "").replace(/^(.{4}).{2,}/, "$1…")}</text>}
      </g>
    </a>
  );
}

/** Draws tasks as a honeycomb, with a note if they don't all fit. */
export function Comb({ tasks, rings }: { tasks: Task[]; rings: number }) {
  const cells = useMemo(() => cellsOf(rings), [rings]);
  const seats = useRef<Map<string, number>>();
  const animated = seats.current !== undefined;
  seats.current = seat(tasks, cells.length, seats.current);
  const width = (2 * Math.max(rings, 1.5) + 3) * STEP.x;
  const height = (2 * rings + 1.3) * STEP.y;
  return (
    <>
      <svg class="comb" viewBox={`${-width / 2} ${-height / 2} ${width} ${height}`} aria-hidden="true">
        <path class="vacant" d={cells.map(({ x, y }) => `M${x} ${y}${HEXAGON}`).join("")} />
        {[...seats.current].map(([id, index]) => (
          <Cell
            key={id}
            task={cluster.tasks.get(id)!}
            at={cells[index]!}
            animated={animated}
            labelled={rings <= LABELLED_RINGS_MAX}
          />
        ))}
      </svg>
      {tasks.length > cells.length && <p class="more muted">and {tasks.length - cells.length} more</p>}
    </>
  );
}
