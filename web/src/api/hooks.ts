// Requests that last as long as a component. They fetch what the copy of the cluster doesn't hold.
// SPDX-License-Identifier: Apache-2.0
import { useLayoutEffect, useState } from "preact/hooks";
import { call, messageOf } from "./client";
import { cluster } from "./cluster";
import { follow, stream, type Reader } from "./stream";

const POLL_MS = 10_000;
const BATCH_MS = 100;
const FIRST_BATCH_MS = 500; // a stream starts with its oldest items, and doesn't say when it has caught up
/** How many lines of a log, or events, are kept. */
export const FEED_ITEMS_MAX = 5000;

/** Both fields are absent while loading. After an error, `data` is the last good answer. */
export type Answer<T> = { data?: T; error?: string };

/** Like useEffect, with a signal that aborts when the effect is cleaned up. */
export function useAbortable(start: (signal: AbortSignal) => void, inputs: unknown[]) {
  useLayoutEffect(() => {
    const controller = new AbortController();
    start(controller.signal);
    return () => controller.abort();
  }, inputs);
}

type GetOptions<T> = { version?: unknown; poll?: boolean; get?: (path: string) => Promise<T> };

/** Gets `path`, and again when `version` changes or after an error. With `poll`, also regularly in a visible tab. */
export function useGet<T>(path: string, { version, poll, get }: GetOptions<T> = {}): Answer<T> {
  const [answer, setAnswer] = useState<Answer<T>>({});
  useAbortable(
    (signal) => {
      async function load() {
        if (signal.aborted) return;
        const next = await (get?.(path) ?? call<T>("GET", path)).then(
          (data) => ({ data, error: undefined }),
          (error) => ({ error: messageOf(error) }),
        );
        if (signal.aborted) return;
        setAnswer((last) => ({ ...last, ...next }));
        if (poll || next.error) setTimeout(() => requestAnimationFrame(load), POLL_MS); // a hidden tab gets no frames
      }
      void load();
    },
    [path, version, poll, cluster.resets, cluster.status.Leader],
  );
  return answer;
}

const IDS_ASKED_MAX = 64; // the limit of /skep/v1/load
const openQuestions = new Map<string, { ids: Set<string>; answer: Promise<Record<string, unknown>> }>();

/** Polls `route?key=ID`, which answers by id, or gives null. The rows of a table share one request. */
export function useGetById<T>(route: string, key: string, id: string, version?: unknown): Answer<T | null> {
  async function get() {
    const start = `${route}?${key}=`;
    let question = openQuestions.get(start);
    if (!question || question.ids.size === IDS_ASKED_MAX) {
      const ids = new Set<string>();
      const answer = new Promise((resolve) => setTimeout(resolve)).then(() => {
        openQuestions.delete(start);
        return call<Record<string, unknown>>("GET", start + [...ids].join(`&${key}=`));
      });
      openQuestions.set(start, (question = { ids, answer }));
    }
    question.ids.add(id);
    return ((await question.answer)[id] ?? null) as T | null;
  }
  return useGet(id, { version, poll: true, get });
}

/** Makes a reader that passes each item of a stream to `add`. */
export type Parser<T> = (add: (item: T) => void, contentType: string) => Reader;

/** The newest items of a stream, rendered in batches. An endless stream reconnects. */
export function useFeed<T>(path: string, parser: Parser<T>, { endless }: { endless: boolean }): Answer<T[]> {
  const [answer, setAnswer] = useState<Answer<T[]>>({});
  useAbortable(
    (signal) => {
      let items: T[] | undefined;
      let error: string | undefined;
      let timer: number | undefined;
      function show() {
        timer = undefined;
        if (!signal.aborted) setAnswer({ data: items?.slice(-FEED_ITEMS_MAX), error });
      }
      function add(item: T) {
        if (items!.push(item) > 2 * FEED_ITEMS_MAX) items!.splice(0, FEED_ITEMS_MAX);
        timer ??= setTimeout(show, BATCH_MS);
      }
      function open(contentType: string) {
        items = [];
        error = undefined;
        timer ??= setTimeout(show, FIRST_BATCH_MS);
        return parser(add, contentType);
      }
      function lost(why: unknown) {
        error = messageOf(why);
        show();
      }
      if (endless) void follow(path, { signal, open }, lost);
      else stream(path, { signal, open }).then(show, lost);
    },
    [path, cluster.resets],
  );
  return answer;
}
