// The difference between two specs, field by field. It compares no field by name, so it misses none.
// SPDX-License-Identifier: Apache-2.0
import { printable } from "../format";

/** One changed field. For a list, it has only the removed and the added entries. */
type Change = { path: string[]; removed: unknown[]; added: unknown[] };

const isBranch = (value: unknown) => value === undefined || (typeof value === "object" && !Array.isArray(value));

/** Matches entries in order, so one new variable is one line, and a moved argument still shows. */
function compareLists(before: unknown[], after: unknown[]) {
  const texts = after.map((entry) => JSON.stringify(entry));
  const kept = new Set<number>();
  const removed = [];
  let from = 0;
  for (const entry of before) {
    const at = texts.indexOf(JSON.stringify(entry), from);
    if (at < 0) {
      removed.push(entry);
    } else {
      kept.add(at);
      from = at + 1;
    }
  }
  return { removed, added: after.filter((_, at) => !kept.has(at)) };
}

/** The values that differ. Absent, null and an empty list or object count as the same. */
export function differences(before: unknown, after: unknown, path: string[] = []): Change[] {
  if (!isBranch(before) || !isBranch(after)) {
    const { removed, added } = compareLists([before ?? []].flat(), [after ?? []].flat());
    return removed.length + added.length > 0 ? [{ path, removed, added }] : [];
  }
  const old = new Map(Object.entries(before ?? {}));
  const next = new Map(Object.entries(after ?? {}));
  return [...new Set([...old.keys(), ...next.keys()])].flatMap((key) =>
    differences(old.get(key), next.get(key), [...path, key]),
  );
}

/** An object's values, however deep, each after its name. */
function leaves(value: object): string[] {
  return Object.entries(value).flatMap(([key, inner]) => {
    if (inner === null || inner === "") return [];
    return isBranch(inner) ? leaves(inner) : [`${key} ${[inner].flat().map(inWords).join(" ")}`];
  });
}

type FileUse = { SecretName?: string; ConfigName?: string; File?: { Name: string; UID: string; GID: string; Mode: number } };

function inWords(value: unknown): string {
  if (typeof value !== "object" || !value) return String(value);
  const { SecretName, ConfigName = SecretName, File } = value as FileUse;
  if (!ConfigName || !File) return leaves(value).join(", ");
  const { Name, UID = "0", GID = "0", Mode = 0o444 } = File;
  const owner = Number(UID) || Number(GID) ? `, owner ${UID}:${GID}` : "";
  return `${ConfigName} as ${Name}${owner}${Mode === 0o444 ? "" : `, mode 0${Mode.toString(8)}`}`;
}

const shown = (value: unknown) => printable(inWords(value)).replace(/(@sha256:\w{12})\w+/, "$1…");

/** Each field with its old and its new value. */
export const Difference = ({ changes }: { changes: Change[] }) => (
  <dl class="difference">
    {changes.map(({ path, removed, added }) => (
      <>
        <dt>{printable(path.join(" › "))}</dt>
        <dd>
          {removed.map((value) => (
            <del>{shown(value)}</del>
          ))}
          {added.map((value) => (
            <ins>{shown(value)}</ins>
          ))}
        </dd>
      </>
    ))}
  </dl>
);
