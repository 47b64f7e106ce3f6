import type { Observation } from "../../health/observation.ts";
import type { NodeStatus } from "../../health/status.ts";
import type { ChaosAction } from "../../protocol/chaos.ts";

/** The responses of the routes that feed the page (observe-route.ts, seen-locks.ts, key-search-route.ts). */

/** Information for the web UI that only the node's host (a Node process or a Durable Object) can supply. */
export interface HostFacts {
  /** The faults that users may inject on this node. */
  readonly chaos?: readonly ChaosAction[];
}

/** The response to GET /v1/observe. */
export interface ObserveReply extends NodeStatus, HostFacts {
  /** The path under which the routing Cloudflare Worker serves all nodes, each under its id. */
  readonly workerPath?: string;
  readonly observed?: Observation;
  /** Works like an ETag for `log`. A caller that sends the mark back gets an empty `log` while the log is unchanged. */
  readonly logMark?: string;
  /** Index of the last change of a key. Absent where the state machine is not the key-value store. */
  readonly keysIndex?: number;
  /** Index of the last entry that created or ended a session. Absent like `keysIndex`. */
  readonly sessionsIndex?: number;
  /** The key prefixes that the caller may read. Absent if it has all permissions. */
  readonly readable?: readonly string[];
  /** The current locks. Present only on the leader, and only if there are any. */
  readonly locks?: SeenLocks;
}

export interface SeenLocks {
  readonly shown: readonly SeenLock[];
  readonly hasMore: boolean;
  /** The first few waiters, if there are any. */
  readonly waiters?: readonly SeenWaiter[];
}

/** A session that waits in the queue of a `Client.lock` lock. */
export interface SeenWaiter {
  /** The lock's name. A name that is too long for the queue's keys is truncated, and ends with a hash. */
  readonly lock: string;
  /** The session's name. */
  readonly holder: string;
  readonly session: string;
}

export interface SeenLock {
  readonly key: string;
  readonly session: string;
  /** The beginning of the session's name. */
  readonly holder: string;
  /** True if the holder's session has ended and the key is still in its lock-delay. */
  readonly isDelayed: boolean;
  /**
   * The time until the session expires or the lock-delay ends. null: the leader is new, or is expiring the session
   * right now.
   */
  readonly leftMs: number | "unlimited" | null;
  /** Present only in the list of registrations. */
  readonly value?: KeyPreview["value"];
}

export interface SeenSession {
  readonly id: string;
  readonly name: string;
  /** The TTL as the client wrote it; empty if there is none. */
  readonly ttl: string;
  /** 0 if there is no TTL. */
  readonly ttlMs: number;
  readonly lockDelayMs: number;
  readonly behavior: "release" | "delete";
  readonly leftMs: SeenLock["leftMs"];
}

/**
 * The last item of a page from GET /v1/observe/list, /locks or /sessions if more pages follow. Pass `next` as `?after` to
 * get the next page.
 */
export interface ListEnd {
  readonly next: string;
}

/** A folder in the response of GET /v1/observe/list. Its name ends with a slash. */
export interface SeenFolder {
  readonly folder: string;
}

export interface KeyPreview {
  readonly key: string;
  /** The value as text; null if it is not UTF-8. Only the start of a long value, unless `?whole` is set. */
  readonly value: string | null;
  readonly bytes: number;
  readonly flags: number;
  /** The exact flags as a decimal string, if they are above 2^53-1. Use it instead of `flags` then. */
  readonly exactFlags?: string | undefined;
  readonly modifyIndex: number;
  /** When the key expires, in milliseconds since the epoch. */
  readonly expiresAt?: number | undefined;
  /** The session that holds the key's lock, and its name. */
  readonly lock?: { readonly session: string; readonly holder: string } | undefined;
}
