import { blocking } from "../../shared/http/kv/kv-parameters.ts";
import { parametersOf } from "../../shared/http/parameters.ts";

/** Helpers for the requests from the Worker to a Durable Object. A request's path is relative to the node. */

export function isRead({ method }: Request): boolean {
  return method === "GET" || method === "HEAD";
}

export function isForChanges(request: Request): boolean {
  return /^\/v1\/changes\/?$/.test(new URL(request.url).pathname);
}

/**
 * The internal path on which the Worker opens a `watch` at a member. It is under /raft so that clients cannot reach it: the
 * Worker of every release rejects their requests for such paths (group-front.ts).
 */
export const WATCH_PATH = "/raft/watch";
/** A query parameter of that path, set if the client acknowledges its messages. */
export const ACKS_PARAMETER = "acks";
/** A query parameter of that path, which holds `WatchTerms.validUntil`. */
export const VALID_UNTIL_PARAMETER = "valid-until";

/** What the Worker tells a member about a watch socket. */
export interface WatchTerms {
  readonly hasAcks: boolean;
  /** When the watcher must be authorized again, in milliseconds since the epoch. undefined: never. */
  readonly validUntil?: number | undefined;
}

export function isForWatch(request: Request): boolean {
  return new URL(request.url).pathname === WATCH_PATH;
}

/** Returns how long a blocking read may wait, or null if the request is not a blocking read or the member will refuse it. */
export function waitOf(request: Request): number | null {
  if (!isRead(request) || !/^\/v1\/(kv|session)(\/|$)/.test(new URL(request.url).pathname)) return null;
  try {
    const wait = blocking({ parameters: parametersOf(request.url) });
    // To Consul's clients index 0 means "do not wait".
    return wait === null || wait.index === 0 ? null : wait.waitMs;
  } catch {
    return null;
  }
}

/** Returns the URL with the query parameters in `times` replaced. All other parameters stay exactly as the client wrote them. */
export function withParameters(address: string, times: Readonly<Record<string, string>>): string {
  const url = new URL(address);
  const isKept = (pair: string) =>
    pair !== "" && !Object.hasOwn(times, [...new URLSearchParams(pair).keys()][0] ?? "");
  const added = Object.entries(times).map(([name, time]) => `${name}=${time}`);
  url.search = [...url.search.slice(1).split("&").filter(isKept), ...added].join("&");
  return url.href;
}
