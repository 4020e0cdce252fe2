// Renders the page again after a change of shared state.
//
// That state is plain data. Code that changes it calls redraw(), which renders the whole view. That
// is cheap because every view shows a bounded number of rows.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useState } from "preact/hooks";

/** Asks for a render. Consecutive calls cause a single render. */
export const redraw = () => void dispatchEvent(new Event("redraw"));

/** Renders the calling component, which is the root, after each redraw(). */
export function useRedraws() {
  const [, render] = useState<Event>();
  useLayoutEffect(() => {
    addEventListener("redraw", render);
    return () => removeEventListener("redraw", render);
  }, []);
}
