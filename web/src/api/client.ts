// The login, and requests that carry it.
//
// The token is kept in sessionStorage, never in a cookie: a browser would send that to every published port of this
// host. A new tab starts without it, and asks the open tabs of the same origin.
// SPDX-License-Identifier: Apache-2.0
import { redraw } from "./redraw";

const ROLES = ["read", "deploy", "admin"] as const;
export type Role = (typeof ROLES)[number];
/** `Stacks` is there if the user is limited to some stacks. */
type Login = { Token: string; User: string; Role: Role; Stacks?: string[] };

const REQUEST_MS_MAX = 60_000;
const tabs = new BroadcastChannel("login");

/** The current login. `notice` says why there is none, or why a link hasn't replaced it. */
export const session: { login?: Login; notice?: string } = {};

/** Whether this tab waits for another tab's login. One that has logged out takes none. */
let asks = false;

function setLogin(login?: Login, notice?: string) {
  asks = false;
  Object.assign(session, { login, notice });
  if (login) sessionStorage.setItem("login", JSON.stringify(login));
  else sessionStorage.removeItem("login");
  redraw();
}

/** Logs in with the code in the address. Without a code that works, it keeps the login of this or another tab. */
export async function logIn() {
  tabs.onmessage = ({ data }: MessageEvent<Login | "wanted">) => {
    if (data === "wanted" && session.login) tabs.postMessage(session.login);
    if (data !== "wanted" && asks) setLogin(data, session.notice);
  };
  if (session.login) session.notice = undefined;
  const code = /^#code=(.*)/.exec(location.hash)?.[1];
  if (code !== undefined) {
    history.replaceState(null, "", "#/");
    await call<Login>("POST", "/skep/v1/ui/login", { Code: code }).then(
      setLogin,
      (error) => (session.notice = messageOf(error)),
    );
  }
  if (session.login) return;
  const kept = sessionStorage.getItem("login");
  if (kept) return setLogin(JSON.parse(kept), session.notice);
  asks ||= code !== undefined || !session.notice;
  if (asks) tabs.postMessage("wanted");
}

/** Forgets the token, even if the manager can't be told. */
export async function logOut() {
  const notice = await call("POST", "/skep/v1/ui/logout").then(
    () => "you have logged out",
    (error) => `this tab has logged out, but the login may still be valid: ${messageOf(error)}`,
  );
  setLogin(undefined, notice);
}

/** Says why the user lacks this role, or undefined. Only a hint: the manager enforces roles. */
export function refusal(needed: Role): string | undefined {
  const role = session.login?.Role ?? "read";
  if (ROLES.indexOf(role) < ROLES.indexOf(needed))
    return `this needs the role ${needed}, but you have the role ${role}`;
}

/** The text of whatever was thrown. */
export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));

/** Extracts the error from a failed response. A proxy's response may not be JSON. */
export function failure(status: number, body: string): Error {
  return new Error(body.startsWith('{"message"') ? JSON.parse(body).message : `the server answered with ${status}`);
}

/** A large number in an answer was rounded when it was parsed, and must not be sent back. */
function refuseRounded(key: string, value: unknown) {
  if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER)
    throw new Error(`a browser would round the value of ${key}, so use the command instead`);
  return value;
}

const noAnswer = () => Promise.reject(new Error("the manager doesn't answer"));

/** Sends a request. Rejects with a sentence for the user. */
export async function call<T>(method: string, path: string, body?: unknown): Promise<T> {
  const { login } = session;
  const headers = { "Content-Type": "application/json", ...(login && { Authorization: `Bearer ${login.Token}` }) };
  const send = (to: string, options?: RequestInit) =>
    fetch(to, { ...options, headers, signal: AbortSignal.timeout(REQUEST_MS_MAX) }).catch(noAnswer);
  const response = await send(path, { method, body: JSON.stringify(body, refuseRounded) });
  const text = await response.text().catch(noAnswer);
  if (response.ok) return JSON.parse(text || "null");
  // A 401 may be relayed from a registry or a worker. Only the manager itself answers a ping.
  if (response.status === 401 && login && (await send("/_ping")).status === 401 && login === session.login) {
    setLogin(undefined, "your login has ended");
  }
  throw failure(response.status, text);
}

/** Docker's query parameter `filters`. */
export const filters = (wanted: Record<string, string[]>) => `filters=${encodeURIComponent(JSON.stringify(wanted))}`;
