import type { ChaosAction } from "../../chaos.ts";
import type { NodeStatus } from "../../node/api.ts";
import type { Observation } from "../../node/observe/observation.ts";

/** The responses of the routes that feed the page (observe-route.ts, key-search-route.ts). */

/** What only the host of a node knows. */
export interface HostFacts {
  /** The faults that users may cause here. */
  readonly chaos?: readonly ChaosAction[];
  /** The path under which the Worker in front serves all nodes, each under its id. */
  readonly workerPath?: string;
  readonly release?: string;
}

/** GET /v1/observe. A node of the first release gives its status alone. */
export interface ObserveReply extends NodeStatus, HostFacts {
  readonly observed?: Observation;
  /** Changes whenever `log` does. A caller that sends it back gets an empty `log` as long as it is the same. */
  readonly logMark?: string;
  /** Index of the last change of a key. Absent where the state machine is not the key-value store. */
  readonly keysIndex?: number;
  /** At the leader, when there are any. */
  readonly locks?: SeenLocks;
}

export interface SeenLocks {
  readonly shown: readonly SeenLock[];
  readonly hasMore: boolean;
}

export interface SeenLock {
  readonly key: string;
  readonly session: string;
  /** The beginning of the session's name. */
  readonly holder: string;
  /** The session has ended, and its lock-delay has not. */
  readonly isDelayed: boolean;
  /** Until the session ends unless it is renewed, or until the lock-delay ends. null: the leader is new, or is just ending it. */
  readonly leftMs: number | "unlimited" | null;
}

/** An item of GET /v1/observe/keys. The list ends with `"more"` if not all keys were scanned. */
export type KeySearchItem = KeyPreview | "more";

export interface KeyPreview {
  readonly key: string;
  /** null: it is long, or not UTF-8. */
  readonly value: string | null;
  readonly bytes: number;
  readonly flags: number;
  /** In place of `flags` above 2^53-1: their decimal digits. */
  readonly exactFlags?: string | undefined;
  readonly modifyIndex: number;
}
