import { TabTimer } from "./tab-timer.ts";

/** The body of a node's error response (RFC 9457). */
export interface Problem {
  readonly code?: string;
  readonly detail?: string;
  readonly outcome?: "none" | "unknown";
  /** From a stopped node or an empty group: the ids of all nodes. */
  readonly nodes?: readonly string[];
  /** From a stopped node of `npm start`: the base URLs of all nodes. */
  readonly addresses?: readonly string[];
}

/** `status` is 0 where no answer came. */
export type PageResponse<Body> =
  | { readonly ok: true; readonly body: Body }
  | { readonly ok: false; readonly status: number; readonly problem: Problem };

const READ_TIMEOUT_MS = 2000;
/** Longer than a node's own timeout for a command, because the node's error says more. */
const WRITE_TIMEOUT_MS = 8000;
const UPLOAD_TIMEOUT_MS = 60_000;
const TOKEN_KEY = "raft-lite-token";

let token = withStorage((storage) => storage.getItem(TOKEN_KEY));

export function hasToken(): boolean {
  return token !== null;
}

/** Stores the token, which is sent with every request until the tab is closed. */
export function setToken(text: string): void {
  token = text;
  withStorage((storage) => storage.setItem(TOKEN_KEY, text));
}

/** Runs `use` with the session storage. Returns null if the browser blocks that storage, as it does when it blocks cookies. */
function withStorage<Result>(use: (storage: Storage) => Result): Result | null {
  try {
    return use(sessionStorage);
  } catch {
    return null;
  }
}

export function get<Body>(url: string, timeoutMs = READ_TIMEOUT_MS): Promise<PageResponse<Body>> {
  return ask(url, {}, timeoutMs);
}

/** `body`: a value, or its JSON. */
export function post<Body>(url: string, body: object | string = {}): Promise<PageResponse<Body>> {
  return ask(
    url,
    { method: "POST", body: typeof body === "string" ? body : JSON.stringify(body) },
    WRITE_TIMEOUT_MS,
  );
}

export function upload<Body>(url: string, body: string): Promise<PageResponse<Body>> {
  return ask(url, { method: "PUT", body }, UPLOAD_TIMEOUT_MS);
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
