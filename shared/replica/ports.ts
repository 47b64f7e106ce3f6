/**
 * What a node needs from its host besides storage. Every adapter runs the same conformance suite.
 */

/**
 * Why an RPC to a peer got no response. `unresolved`: the DNS lookup found no address. `refused`: nothing is listening at
 * the address. In these two cases nothing was sent, not even in an earlier attempt. The node relies on that when it tells a
 * client that its command had no effect. After any other failure the request may still arrive.
 */
export type TransportFailure = "unresolved" | "refused" | "timeout" | "broken";

export class TransportError extends Error {
  override readonly name = "TransportError";
  readonly failure: TransportFailure;

  constructor(failure: TransportFailure, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.failure = failure;
  }
}

/** Whether this error proves that the request did not arrive. */
export function wasNeverSent(error: unknown): boolean {
  return error instanceof TransportError && (error.failure === "refused" || error.failure === "unresolved");
}

/** JSON as text, or a packed exchange (wire-packed.ts) as bytes. */
export type ExchangeBody = string | Uint8Array;

export interface TransportReply {
  /** HTTP status. */
  readonly status: number;
  readonly body: ExchangeBody;
}

/**
 * One of the two send queues to a peer: one for log entries, and one for control messages. They are separate so that a
 * heartbeat or a vote never waits behind a slow disk.
 */
export type SendQueue = "entries" | "control";

/** The maximum number of RPCs that a node has in flight to one address, per send queue. */
export const MAX_PIPELINED_RPCS = 16;

export interface Transport {
  /**
   * Posts one exchange to `/raft` under the base URL `address` and resolves with the response, regardless of its status.
   * Rejects only with TransportError, in which case the request may still have arrived. An intermediary may retry the
   * request, but the transport must not. `timeoutMs` limits the time without progress, or the entire call if the transport
   * cannot observe progress. For a pipelined call, the timeout starts when the previous call's response arrives.
   */
  post(address: string, body: ExchangeBody, timeoutMs: number, queue?: SendQueue): Promise<TransportReply>;
  /** Whether this peer can be sent binary bodies now. A transport without this method carries only text. */
  carriesBytes?(address: string): boolean;
  /** @internal Whether the timeout of an RPC to `address` restarts whenever a part of its body arrives there. */
  getsReceipts?(address: string): boolean;
  /** @internal Whether RPCs with this timeout probably fail only because new connections to `address` wait in a queue. */
  acceptsSlowly?(address: string, timeoutMs: number): boolean;
  /**
   * Whether this send queue has an RPC in flight on a stream that accepts further RPCs. Those RPCs may have binary bodies
   * and arrive in the order they were posted. If this method is absent, each queue has at most one RPC in flight.
   */
  pipelines?(address: string, queue: SendQueue): boolean;
  /** Closes the idle connections to `address`, so that the next RPC resolves the host name again. RPCs in flight continue. */
  closeIdle?(address: string): void;
}

/** A timer with a single deadline. Each `set` replaces the previous deadline. */
export interface Timer {
  /** Calls `wake` once, not before `now()` has reached `at`. */
  set(at: number, wake: () => void): void;
  clear(): void;
}

export interface Clock {
  /** Returns monotonic time in milliseconds. On Node, the clock keeps running while the process is suspended. */
  now(): number;
  /** How much a duration measured with `now` may exceed the real duration, while the timer is set. Default: 0. */
  readonly maxErrorMs?: number;
  /** @internal The total time in which the event loop was not waiting for input. Without it, only applying counts as busy. */
  busyMs?(): number;
  /** @internal The part of `busyMs` in which a write to the disk blocked the event loop, and used no CPU time. */
  diskWaitMs?(): number;
  /** Milliseconds since the epoch. */
  wallTime(): number;
}

/** The disk space for a node's data, in bytes. */
export interface DiskSpace {
  /** The size of the data. Free pages inside the database do not count, because they are reused. */
  readonly used: number;
  /** The maximum size of the data. */
  readonly quota: number;
  /** The space remaining until the disk is full, including free pages inside the database. */
  readonly free: number;
  /** The size of the database, including free pages. If a host omits this field, `used` is reported as that size. */
  readonly allocated?: number;
  /** @internal The files were deleted while they are open, so their data will be gone when the node stops. */
  readonly isDeleted?: boolean;
}

/**
 * Tracks the length of a chain of RPCs (A calls B, which calls C), on a platform that limits that length. An outgoing RPC
 * counts as nested in the node's latest incoming RPC.
 */
export interface RequestDepth {
  /** The depth of an RPC that this node sends now. */
  readonly next: number;
  /** Records the depth of an incoming RPC. */
  record(depth: number): void;
}

/** The services that the host provides to a node when creating it. */
export interface Host {
  readonly transport: Transport;
  readonly timer: Timer;
  readonly clock: Clock;
  /** Runs `task` after the input that has already arrived is read: at the end of the poll phase, or as a microtask. */
  defer(task: () => void): void;
  /** Returns 32 random bits, used to seed the node's generator and to create ids. */
  random32(): number;
  /** Returns the current disk space. Called ten times per second. Default: unlimited. */
  readonly diskSpace?: () => DiskSpace;
  /** Tracks how deeply RPCs are nested. Only a host whose platform limits that depth provides it. */
  readonly callDepth?: RequestDepth;
  /** @internal Whether connections have recently arrived at the node's port faster than it could accept them. */
  hasAcceptQueue?(): boolean;
}

/** 128 random bits in hexadecimal. */
export function mintId(host: Host): string {
  return Array.from({ length: 4 }, () => host.random32().toString(16).padStart(8, "0")).join("");
}
