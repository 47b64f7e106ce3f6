import type { IdempotencyKey } from "../../protocol/idempotency-key.ts";
import type { ClientError } from "../errors.ts";
import type { ClientRequest, Connection, Reply } from "./exchange.ts";
import type { KnownNode, Preference } from "./nodes.ts";
import type { RetrySafety } from "./verdict.ts";

/** The parsed content of a response that carries the call's result. */
export interface CallResponse<Value> {
  readonly value: Value;
  /** The write's `cas` did not match. */
  readonly refused?: boolean;
  /** The leader's id, when the reply names it. */
  readonly leader?: string;
}

/** One call of the client, which may take several requests. */
export interface ClientCall<Value> {
  readonly message: ClientRequest;
  readonly safety: RetrySafety;
  readonly ask: Preference | KnownNode;
  /** Replaces the round-robin position, so that calls with the same `turn` go to the same node. */
  readonly turn?: number;
  /** How long the node is asked to wait for a change before it answers. */
  readonly holdMs?: number;
  /** Replaces the start of error messages, for calls where "read" or "write" would be misleading. */
  readonly failure?: string;
  /** If true, the read's timeout restarts with each chunk of the response. */
  readonly isLong?: boolean;
  /** If true, a read may take as long as a write, and at the client's only node the whole timeout. */
  readonly isPatient?: boolean;
  /** How long this node's answers are known to take. Liveness probes get that much more time. */
  readonly latencyMs?: number;
  /** If true, the request never waits behind others, as a renewal must not. */
  readonly isUrgent?: boolean;
  /** For a renewal: how long its attempts may stay open. After the caller's timeout, the call ends once none is open. */
  readonly leaseMs?: number;
  /** If true, a failed attempt is not retried, and the call ends if its node freezes or is unhealthy. */
  readonly isOnce?: boolean;
  /** If true, the call's timeout begins when its turn has come, and its second attempt may go to any node. */
  readonly isWatch?: boolean;
  /** If true, each request names the client's cluster, and any other cluster refuses it. */
  readonly namesCluster?: boolean;
  /** Called when an attempt's turn has come. */
  readonly onSend?: () => void;
  /** The idempotency key for every request of a call that is retried like a read. */
  readonly fixedIdempotencyKey?: IdempotencyKey;
  /** Called after each failed request that a node may have executed, or may yet. */
  readonly onDoubt?: () => void;
  /** Parses a reply. Returns null if the reply does not answer this call. `perform` always passes `attempt`. */
  readonly read: (reply: Reply, attempt?: SentAttempt) => CallResponse<Value> | null;
}

export const WATCH_CALL = { isWatch: true, isOnce: true, isLong: true } as const;

/** Where and when a request was sent, by the monotonic and the wall clock. */
export interface SentAttempt {
  readonly node: KnownNode;
  readonly startedAt: number;
  readonly wallTime: number;
}

/** A client's connection, and the options of each single call. */
export interface Caller extends Connection {
  readonly timeoutMs: number;
  readonly retryUnknown?: boolean;
  /** @internal If true, the requests overtake those of the program's other calls. */
  readonly isForLocks?: boolean;
  /** @internal Called after each successful request. */
  readonly onSuccess?: () => void;
  /** @internal Gives a test store the signal of each new lock or registration, and a function that fires it. */
  readonly onHold?: ((signal: AbortSignal, end: (cause?: ClientError) => void) => void) | undefined;
}
