// Lists that stay quick in a large cluster: they show their first rows, and the rest by search or on request.
// SPDX-License-Identifier: Apache-2.0
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

/** The first rows, and a button that adds `step` more. */
export function useFirst<T>(rows: T[], step: number) {
  const [limit, setLimit] = useState(step);
  const more = rows.length > limit && (
    <button class="more quiet" onClick={() => setLimit(limit + step)}>
      Show more ({rows.length - limit} left)
    </button>
  );
  return [rows.slice(0, limit), more] as const;
}

/** A search field, and whether a text matches it. The key "/" focuses it (app.tsx). */
export function useSearch(label: string) {
  const [typed, setTyped] = useState("");
  const query = typed.toLowerCase();
  const field = (
    <input
      type="search"
      aria-label={label}
      placeholder={`${label}  ( / )`}
      value={typed}
      onInput={(event) => setTyped(event.currentTarget.value)}
    />
  );
  return { field, typed, query, matches: (text: string) => text.toLowerCase().includes(query) };
}

interface TableProps<T> {
  rows: T[];
  id: (row: T) => string;
  /** The cells, by the title of their column. */
  columns: Record<string, (row: T) => ComponentChildren>;
  /** Shown instead of a table without rows. */
  empty: ComponentChildren;
  step?: number;
}

/** On a phone, each row wraps like a paragraph. */
export function Table<T>({ rows, id, columns, empty, step = 50 }: TableProps<T>) {
  const [shown, more] = useFirst(rows, step);
  if (rows.length === 0) return <>{empty}</>;
  return (
    <div class="card table">
      <table>
        <thead>
          <tr>
            {Object.keys(columns).map((title) => (
              <th>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <tr key={id(row)}>
              {Object.values(columns).map((cell) => (
                <td>{cell(row)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {more}
    </div>
  );
}
