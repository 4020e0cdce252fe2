// When the user last looked at the page, by the manager's clock. This alone outlasts the tab, so it is in localStorage.
//
// A visit ends after half an hour out of sight. So a reload or a second tab doesn't take away the news.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "./cluster";

const VISIT_GAP_MS = 30 * 60_000;
const FIRST_LOOK_BACK_MS = 24 * 3_600_000;

/** The end of the visit before this one; at a first visit, a day ago. Calling it counts as a look. */
export function lastLook(): number {
  const now = Date.now() + cluster.clockOffsetMs;
  const stored = (name: string) => Math.min(Number(localStorage.getItem(name)), now) || now - FIRST_LOOK_BACK_MS;
  const seen = stored("seen");
  const since = now - seen > VISIT_GAP_MS ? seen : stored("since");
  if (document.hidden) return localStorage.getItem("seen") ? since : since - (since % 3_600_000);
  localStorage.setItem("since", String(since));
  localStorage.setItem("seen", String(now));
  return since;
}
