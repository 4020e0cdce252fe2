// Shared state is plain data. Whoever changes it calls redraw(), and the whole view is rendered again. That is cheap
// because every view shows a bounded number of rows.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useState } from "preact/hooks";

/** Asks for a render. Calls in a row cause one. */
export const redraw = () => void dispatchEvent(new Event("redraw"));

/** For the root component. */
export function useRedraws() {
  const [, render] = useState<Event>();
  useLayoutEffect(() => {
    addEventListener("redraw", render);
    return () => removeEventListener("redraw", render);
  }, []);
}
