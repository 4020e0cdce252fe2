// The difference between two specs, field by field. It knows no field by name, so it misses none.
// SPDX-License-Identifier: Apache-2.0
import { printable } from "../format";

type Change = { path: string[]; before: unknown; after: unknown };

const isBranch = (value: unknown) => value === undefined || typeof value === "object";

/** The values that differ. Absent, null and an empty list or object count as the same. */
export function differences(before: unknown, after: unknown, path: string[] = []): Change[] {
  if (!isBranch(before) || !isBranch(after)) return before === after ? [] : [{ path, before, after }];
  const old = new Map(Object.entries(before ?? {}));
  const next = new Map(Object.entries(after ?? {}));
  return [...new Set([...old.keys(), ...next.keys()])].flatMap((key) =>
    differences(old.get(key), next.get(key), [...path, key]),
  );
}

const shown = (value: unknown) => printable(String(value)).replace(/(@sha256:\w{12})\w+/, "$1…");

/** Each field with its old and its new value. */
export const Difference = ({ changes }: { changes: Change[] }) => (
  <dl class="difference">
    {changes.map(({ path, before, after }) => (
      <>
        <dt>{printable(path.join(" › "))}</dt>
        <dd>
          {before != null && <del>{shown(before)}</del>}
          {after != null && <ins>{shown(after)}</ins>}
        </dd>
      </>
    ))}
  </dl>
);
