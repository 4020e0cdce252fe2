// A field for the text of a file, with line numbers. The text is typed, pasted, or read from a file that the user picks.
//
// It is a plain textarea over a column of numbers. It may hold passwords, so the browser is told not to remember it,
// and not to send it to a spelling checker.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { messageOf } from "../api/client";
import { bytes } from "../format";
import { Failure } from "./basics";

const FILE_BYTES_MAX = 2 ** 20; // the manager takes no more

/** An editor's text. `file` is the name of the picked file, or a default name. */
export type Source = { file: string; text: string };

/** Lines and columns count from 1. Line 0 means that the place is unknown. */
export type Fault = { line: number; column: number; message: string };

async function readText(file: File): Promise<string> {
  if (file.size > FILE_BYTES_MAX) throw new Error(`the file ${file.name} is larger than ${bytes(FILE_BYTES_MAX)}`);
  const text = await file.text();
  if (/[\0\ufffd]/.test(text)) throw new Error(`the file ${file.name} isn't text in UTF-8`);
  return text;
}

const numbers = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, index) => `${String(first + index).padStart(4)}\n`).join("");

interface EditorProps {
  id: string;
  label: string;
  example: string;
  source: Source;
  fault?: Fault;
  onChange(source: Source): void;
}

/** The editor. If there is a fault, its line is marked and the cursor moves there. */
export function Editor({ id, label, example, source, fault, onChange }: EditorProps) {
  const area = useRef<HTMLTextAreaElement>(null);
  const gutter = useRef<HTMLPreElement>(null);
  const picker = useRef<HTMLInputElement>(null);
  const [unreadable, setUnreadable] = useState<string>();
  const lines = useMemo(() => source.text.split("\n").length, [source.text]);
  const marked = Math.min(fault?.line ?? 0, lines); // a parser may point past the end
  const column = useMemo(
    () => [numbers(1, marked - 1), marked > 0 && <mark>{numbers(marked, marked)}</mark>, numbers(marked + 1, lines)],
    [lines, marked],
  );
  useLayoutEffect(() => {
    if (!marked) return;
    const field = area.current!;
    const at = field.value.split("\n", marked - 1).reduce((sum, line) => sum + line.length + 1, fault!.column - 1);
    field.setSelectionRange(at, at);
    field.focus();
    field.scrollTop = gutter.current!.querySelector("mark")!.offsetTop - field.clientHeight / 2;
    field.closest("section")!.scrollIntoView({ block: "nearest" });
  }, [fault]);

  function change(next: Source) {
    setUnreadable(undefined);
    onChange(next);
  }
  function pick() {
    const file = picker.current!.files?.[0];
    if (!file) return;
    readText(file).then(
      (text) => change({ file: file.name, text }),
      (error) => setUnreadable(messageOf(error)),
    );
    picker.current!.value = ""; // so that the same file can be picked again
  }

  return (
    <section class="card editor">
      <header>
        <label for={id}>{label}</label>
        <input ref={picker} type="file" hidden onChange={pick} />
        <button type="button" class="quiet" onClick={() => picker.current!.click()}>
          Choose a file…
        </button>
      </header>
      <div>
        <pre ref={gutter} aria-hidden="true">
          {column}
        </pre>
        <textarea
          ref={area}
          id={id}
          value={source.text}
          placeholder={example}
          wrap="off"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          onInput={(event) => change({ ...source, text: event.currentTarget.value })}
          onScroll={(event) => (gutter.current!.scrollTop = event.currentTarget.scrollTop)}
        />
      </div>
      <Failure error={unreadable ?? (fault && `line ${marked}: ${fault.message}`)} />
    </section>
  );
}
