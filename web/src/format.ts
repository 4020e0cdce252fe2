// Formats values for display.
// SPDX-License-Identifier: Apache-2.0
import { cluster } from "./api/cluster";

/** Drops colour codes. Other control characters become visible, so that no text can hide or reorder its neighbours. */
export function printable(text: string): string {
  return text
    .replace(/\x1b\[[\d;:]*m/g, "")
    .replace(/[\x00-\x08\x0b-\x1f]/g, (control) => String.fromCharCode(0x2400 + control.charCodeAt(0)))
    .replace(/[\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g, "\ufffd");
}

// How the server writes a time or a day into a sentence. It is a word of its own, and so no part of a name.
const SERVER_TIME =
  /(?<=^|[\s(])(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d:\d\d)(?:\.\d+)?(?:Z| UTC)|(?! \d\d:))(?=[,;:.)]*(?:\s|$))/g;

/** Words of the server, with its times in the page's form. Commands in backticks stay as they are. */
export function prose(text: string): string {
  function local(whole: string, date: string, time?: string) {
    const at = Date.parse(time ? `${date}T${time}Z` : `${date}T12:00`);
    return Number.isNaN(at) ? whole : time ? moment(at) : day(at);
  }
  const parts = printable(text).split(/(`[^`]+`)/);
  return parts.map((part, index) => (index % 2 ? part : part.replace(SERVER_TIME, local))).join("");
}

/** A message of the API, with a capital and a full stop. A first word that looks like a name stays as it is. */
export function sentence(text: string): string {
  const capital = prose(text.trim()).replace(/^[a-z](?=[a-z']* )/, (letter) => letter.toUpperCase());
  return /[.?!]$/.test(capital) ? capital : `${capital}.`;
}

/** "1 task", "2 tasks". */
export const count = (number: number, noun: string) => `${number} ${noun}${number === 1 ? "" : "s"}`;

/** "a, b and 7 more". */
export const some = (names: string[], most: number, total = names.length) =>
  names.slice(0, most).join(", ") + (total > most ? ` and ${total - most} more` : "");

/** "1.5 GiB". */
export function bytes(size: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(size, 1)) / 10));
  return `${Number((size / 1024 ** power).toPrecision(3))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** "25 %", of one core. */
export const percent = (nanoCpus: number) => `${Number((nanoCpus / 1e7).toFixed(2))} %`;

/** "2 cores, 4 GiB". */
export function resources({ NanoCPUs, MemoryBytes }: { NanoCPUs?: number; MemoryBytes?: number } = {}): string {
  return [NanoCPUs && count(NanoCPUs / 1e9, "core"), MemoryBytes && bytes(MemoryBytes)].filter(Boolean).join(", ");
}

const minutesSince = (time: string) => Math.trunc((Date.now() + cluster.clockOffsetMs - Date.parse(time)) / 60_000);

function span(minutes: number): string {
  if (minutes < 120) return `${minutes} min`;
  return minutes < 48 * 60 ? `${Math.floor(minutes / 60)} h` : `${Math.floor(minutes / 1440)} days`;
}

/** "5 min ago", by the manager's clock. */
export const ago = (time: string) => (minutesSince(time) < 1 ? "just now" : `${span(minutesSince(time))} ago`);

/** "in 60 days", by the manager's clock. */
export const fromNow = (time: string) => `in ${span(Math.max(1, -minutesSince(time)))}`;

/** "0.25 s", "5 min". */
export const duration = (ms: number) =>
  ms < 120_000 ? `${Number((ms / 1000).toPrecision(3))} s` : span(Math.floor(ms / 60_000));

/** "14:05:09", in the browser's time zone. */
export const clock = (time: string | number) => new Date(time).toTimeString().slice(0, 8);

/** "Jan 9", in the browser's time zone. A day of another year has its year. */
export function day(time: string | number): string {
  const date = new Date(time);
  const year = date.getFullYear() === new Date().getFullYear() ? undefined : "numeric";
  return date.toLocaleDateString("en", { month: "short", day: "numeric", year });
}

/** "Jan 9, 14:05:09": how the page writes a point in time. */
export const moment = (time: string | number) => `${day(time)}, ${clock(time)}`;

/** An image's name without its digest. */
export const imageName = (image: string) => image.replace(/@.*/, "");

/** A command that is safe to paste into a shell, whatever its words hold. */
export function shell(...words: string[]): string {
  const quoted = (word: string) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  return printable(words.map(quoted).join(" "));
}

/** Orders node2 before node10. */
export const naturally = new Intl.Collator("en", { numeric: true }).compare;

/** A sorted copy. */
export const byName = <T extends { Name: string }>(rows: Iterable<T>) =>
  [...rows].sort((a, b) => naturally(a.Name, b.Name));
