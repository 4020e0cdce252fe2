// A shell in a task, on any node. It starts only on a click, so that no link can run something in a container.
// SPDX-License-Identifier: Apache-2.0
import { useRef, useState } from "preact/hooks";
import { call, messageOf, refusal } from "../api/client";
import { useAbortable } from "../api/hooks";
import { stream } from "../api/stream";
import type { Task } from "../api/types";
import { naturally, sentence } from "../format";
import { nodeName, runs, slotOf, taskName } from "../model";
import { Empty } from "./basics";

const LIBRARY = "/ui/xterm.js";
const SHELL = ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];
const INPUT_BYTES_MAX = 16_384; // of one message; the manager limits their size

/** Resolves when the shell has ended. Its screen stays in `box` until the signal aborts. */
async function runShell(taskId: string, box: HTMLElement, signal: AbortSignal, report: (error: unknown) => void) {
  const xterm: typeof import("../xterm") = await import(LIBRARY);
  const exec = {
    Cmd: SHELL,
    Env: ["TERM=xterm-256color"],
    Tty: true,
    DetachKeys: "ctrl-^,ctrl-_", // the default would hold back Ctrl+P, which shells use
    AttachStdin: true,
    AttachStdout: true,
    AttachStderr: true,
  };
  const { Id } = await call<{ Id: string }>("POST", `/containers/${taskId}/exec`, exec);
  const path = `/exec/${encodeURIComponent(Id)}`; // a worker chose the id
  if (signal.aborted) return;

  const { fontFamily, color, backgroundColor } = getComputedStyle(box.parentElement!);
  const terminal = new xterm.Terminal({
    fontFamily,
    fontSize: 13,
    theme: { foreground: color, background: backgroundColor },
    linkHandler: { activate() {} }, // a container's output opens no address
  });
  const fit = new xterm.FitAddon();
  terminal.loadAddon(fit);
  terminal.open(box);
  terminal.attachCustomKeyEventHandler((event) => !(event.shiftKey && event.key === "Tab"));
  signal.addEventListener("abort", () => terminal.dispose());
  fit.fit();
  const observer = new ResizeObserver(() => box.clientWidth > 0 && fit.fit()); // not while it is hidden

  function open(_: string, socket: WebSocket) {
    terminal.onData((text) => {
      const input = new TextEncoder().encode(text);
      for (let at = 0; at < input.length; at += INPUT_BYTES_MAX) socket.send(input.subarray(at, at + INPUT_BYTES_MAX));
    });
    terminal.onResize(({ rows, cols }) => call("POST", `${path}/resize?h=${rows}&w=${cols}`).catch(report));
    observer.observe(box);
    terminal.focus();
    return (bytes: Uint8Array) => terminal.write(bytes);
  }
  const body = { Tty: true, ConsoleSize: [terminal.rows, terminal.cols] };
  await stream(`${path}/start`, { signal, body, open }).finally(() => observer.disconnect());
  if (!signal.aborted) terminal.options.disableStdin = true;
}

/** A terminal, with a choice among the running tasks. Once it has a screen, the choice is the task of that screen. */
export function Terminal({ tasks }: { tasks: Task[] }) {
  const box = useRef<HTMLDivElement>(null);
  const [chosenId, setChosenId] = useState("");
  const [shell, setShell] = useState<{ task: Task }>();
  const [note, setNote] = useState("");
  useAbortable(
    (signal) => {
      if (!shell) return;
      const report = (why: unknown) => void (signal.aborted || setNote(sentence(messageOf(why))));
      report("Shift+Tab moves the focus out. The shell stays open behind the tabs above");
      runShell(shell.task.ID, box.current!, signal, report).then(() => report("the shell has ended"), report);
    },
    [shell],
  );
  const running = tasks.filter(runs).sort((a, b) => naturally(taskName(a), taskName(b)));
  const refused = refusal("deploy");
  if (refused) return <Empty>{sentence(refused)} Ask an administrator for another link.</Empty>;
  if (!shell && running.length === 0)
    return <Empty>A terminal needs a running task. The summary says why there is none.</Empty>;
  const chosen = running.find(({ ID }) => ID === chosenId);
  const next = chosen ?? running.find((task) => shell && slotOf(task) === slotOf(shell.task)) ?? running[0];
  const shown = shell?.task ?? next!;
  const isGone = running.every(({ ID }) => ID !== shown.ID);
  const label = (task: Task) => `${taskName(task)} on ${nodeName(task.Node)}`;
  function choose(id: string) {
    setChosenId(id);
    if (shell) setShell({ task: running.find(({ ID }) => ID === id)! });
  }
  return (
    <>
      <link rel="stylesheet" href="/ui/xterm.css" />
      <div class="controls toolbar">
        <select aria-label="Task" value={shown.ID} onChange={(event) => choose(event.currentTarget.value)}>
          {isGone && (
            <option key={shown.ID} value={shown.ID} disabled>
              {label(shown)} (no longer runs)
            </option>
          )}
          {running.map((task) => (
            <option key={task.ID} value={task.ID}>
              {label(task)}
            </option>
          ))}
        </select>
        <button class="primary" disabled={!next} onClick={() => (setChosenId(next!.ID), setShell({ task: next! }))}>
          Open a shell
        </button>
        <span class="muted" role="status">
          {note}
        </span>
      </div>
      <div class="console screen shell" hidden={!shell}>
        <div ref={box} />
      </div>
    </>
  );
}
