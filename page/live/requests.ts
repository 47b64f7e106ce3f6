import { withStorage } from "../views/storage.ts";
import { TabTimer } from "./tab-timer.ts";

/** The body of a node's error response (RFC 9457). */
export interface Problem {
  readonly code?: string;
  readonly detail?: string;
  readonly outcome?: "none" | "unknown";
  /** The ids of all nodes. Sent by a stopped node, and by a Raft group that has never been written to. */
  readonly nodes?: readonly string[];
  /** The base URLs of all nodes. Sent only for a stopped node that runs under `npm start`. */
  readonly addresses?: readonly string[];
}

/** The result of an HTTP request. `status` is 0 if no response arrived. */
export type PageResponse<Body> =
  | { readonly ok: true; readonly body: Body }
  | { readonly ok: false; readonly status: number; readonly problem: Problem };

const READ_TIMEOUT_MS = 2000;
/**
 * The page waits longer than a node's own command timeout, because the node's error is more informative than a browser
 * timeout.
 */
const WRITE_TIMEOUT_MS = 8000;
const UPLOAD_TIMEOUT_MS = 60_000;
const LARGE_BODY_LENGTH = 128 * 1024;
const TOKEN_KEY = "raft-lite-token";

let token = withStorage(() => sessionStorage.getItem(TOKEN_KEY));

export function hasToken(): boolean {
  return token !== null;
}

/** Stores the token, which is sent with every request until the tab is closed. Returns whether it is another one. */
export function setToken(text: string): boolean {
  const isNew = text !== token;
  token = text;
  withStorage(() => sessionStorage.setItem(TOKEN_KEY, text));
  return isNew;
}

export function get<Body>(url: string, timeoutMs = READ_TIMEOUT_MS): Promise<PageResponse<Body>> {
  return ask(url, {}, timeoutMs);
}

/** Sends a request with a body. An object `body` is serialised as JSON, and a string is sent as it is. */
export function post<Body>(
  url: string,
  body: object | string = {},
  method = "POST",
): Promise<PageResponse<Body>> {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return ask(
    url,
    { method, body: text },
    text.length > LARGE_BODY_LENGTH ? UPLOAD_TIMEOUT_MS : WRITE_TIMEOUT_MS,
  );
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Sends a request. Never rejects: a failure is part of the result. */
async function ask<Body>(url: string, init: RequestInit, timeoutMs: number): Promise<PageResponse<Body>> {
  const aborter = new AbortController();
  const timer = new TabTimer(timeoutMs, () => aborter.abort());
  try {
    const reply = await fetch(url, {
      ...init,
      signal: aborter.signal,
      headers: token === null ? {} : { authorization: `Bearer ${token}` },
    });
    const body: unknown = await reply.json();
    return reply.ok
      ? { ok: true, body: body as Body }
      : { ok: false, status: reply.status, problem: body ?? {} };
  } catch {
    return { ok: false, status: 0, problem: {} };
  } finally {
    timer.stop();
  }
}
