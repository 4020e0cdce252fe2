// Requests whose answer is a stream. Each gets a WebSocket, because all tabs share six HTTP connections.
//
// A ticket names the request. The socket then brings the status as text, and the body in pieces that are cut anywhere.
// SPDX-License-Identifier: Apache-2.0
import { call, failure, messageOf } from "./client";

const RETRY_MS = 2000;

/** Takes the next piece of a body. */
export type Reader = (bytes: Uint8Array) => void;

interface StreamOptions {
  signal: AbortSignal;
  /** Makes the request a POST. */
  body?: unknown;
  /** For a stream with heartbeats: a longer silence means that the connection is lost. */
  silenceMsMax?: number;
  /** Called once the request has succeeded. The socket takes the input of a terminal. */
  open(contentType: string, socket: WebSocket): Reader;
}

/** Resolves at the end of the body or on abort. Rejects if the request fails or the connection breaks. */
export async function stream(path: string, { signal, body, silenceMsMax, open }: StreamOptions): Promise<void> {
  const request = { Method: body ? "POST" : "GET", Path: path, Body: JSON.stringify(body) };
  const { Ticket } = await call<{ Ticket: string }>("POST", "/skep/v1/ui/tickets", request);
  if (signal.aborted) return;
  const socket = new WebSocket(`${location.origin.replace("http", "ws")}/skep/v1/ui/socket?ticket=${Ticket}`);
  socket.binaryType = "arraybuffer";
  const ended = new AbortController();
  let status = 0;
  let errorBody = "";
  let read: Reader = (bytes) => (errorBody += new TextDecoder().decode(bytes));
  let watchdog: number | undefined;

  await new Promise<void>((resolve, reject) => {
    const expectMore = () => {
      clearTimeout(watchdog);
      if (silenceMsMax) watchdog = setTimeout(reject, silenceMsMax, new Error("the manager has gone silent"));
    };
    expectMore();
    signal.addEventListener("abort", () => resolve(), { signal: ended.signal });
    socket.onclose = ({ code }) => (code === 1000 ? resolve() : reject(new Error("the connection broke")));
    socket.onmessage = ({ data }: MessageEvent<string | ArrayBuffer>) => {
      expectMore();
      try {
        if (typeof data !== "string") return read(new Uint8Array(data));
        const head: { Status: number; ContentType: string } = JSON.parse(data);
        status = head.Status;
        if (status < 300) read = open(head.ContentType, socket);
      } catch (error) {
        reject(error);
      }
    };
  }).finally(() => {
    clearTimeout(watchdog);
    ended.abort();
    socket.close();
  });
  if (status >= 300) throw failure(status, errorBody);
}

/** Opens the stream again whenever it ends, until the signal aborts. `lost` gets the reason each time. */
export async function follow(path: string, options: StreamOptions, lost: (why: string) => void) {
  while (!options.signal.aborted) {
    const why = await stream(path, options).then(() => "the manager ended the connection", messageOf);
    if (!options.signal.aborted) lost(why);
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** Cuts a body into lines. */
export function lineReader(take: (line: string) => void): Reader {
  const decoder = new TextDecoder();
  let rest = "";
  return (bytes) => {
    const lines = decoder.decode(bytes, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    for (const line of lines) take(line);
  };
}

/** Cuts a body into Docker's frames. Channel 1 is stdout, 2 is stderr, and 3 is an error of the daemon. */
export function frameReader(take: (text: string, channel: number) => void): Reader {
  const HEAD_BYTES = 8;
  const decoder = new TextDecoder();
  let rest = new Uint8Array();
  return (bytes) => {
    const joined = new Uint8Array(rest.length + bytes.length);
    joined.set(rest);
    joined.set(bytes, rest.length);
    for (rest = joined; rest.length >= HEAD_BYTES; ) {
      const head = new DataView(rest.buffer, rest.byteOffset);
      const end = HEAD_BYTES + head.getUint32(4);
      if (rest.length < end) break;
      take(decoder.decode(rest.subarray(HEAD_BYTES, end)), head.getUint8(0));
      rest = rest.subarray(end);
    }
  };
}
