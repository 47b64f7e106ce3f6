import { CLUSTER_PARAMETER } from "../../protocol/cluster-headers.ts";
import type { IdempotencyKey } from "../../protocol/idempotency-key.ts";
import { timeoutWithCall } from "../../protocol/idempotency-key.ts";
import type { Deadline } from "../deadline.ts";
import type { Caller, ClientCall, SentAttempt } from "./call.ts";
import type { ClientRequest } from "./exchange.ts";
import type { WriteCalls } from "./idempotency-keys.ts";
import type { KnownNode } from "./nodes.ts";
import { PROBE } from "./probe.ts";

/** The longest wait that a node accepts (`?timeout=`). */
const MAX_NODE_WAIT_MS = 60_000;
/** A node's first timeout for a read. It is short, because another node may have a majority. */
const READ_TIMEOUT_MS = 2_000;
/**
 * How much longer the client waits than the timeout that it gives the node, so that the node's timeout error can still
 * arrive. That error can say that a write was certainly not executed, whereas silence leaves the outcome unknown.
 */
const REPLY_GRACE_MS = 500;

/** One request of a call. */
export interface PreparedRequest extends SentAttempt {
  readonly message: ClientRequest;
  /** The write's idempotency key; null for a read. */
  readonly idempotencyKey: IdempotencyKey | null;
  readonly replyTimeoutMs: number;
}

/** What a call's earlier attempts mean for its next one. */
interface CallProgress {
  readonly deadline: Deadline;
  /** Null for a read. */
  readonly write: WriteCalls | null;
  /** How often a node has reported its own timeout. Each doubles a read's next one. */
  readonly nodeTimeouts: number;
  /** Whether an earlier attempt is still open. */
  readonly hasOverdue: boolean;
}

/** Chooses the request's idempotency key and timeouts. */
export function prepareRequest(
  caller: Caller,
  call: ClientCall<unknown>,
  node: KnownNode,
  { deadline, write, nodeTimeouts, hasOverdue }: CallProgress,
): PreparedRequest {
  const { nodes, timeoutMs } = caller;
  const { message, fixedIdempotencyKey, leaseMs, holdMs = 0, isPatient = false, isUrgent } = call;
  const remainingMs = leaseMs === undefined ? deadline.remainingMs : timeoutMs;
  const idempotencyKey = write?.callFor(remainingMs) ?? null;
  const sentId = idempotencyKey ?? fixedIdempotencyKey ?? null;

  const maxWaitMs = write?.maxWaitMs ?? (isPatient ? (timeoutMs - holdMs) / 2 : READ_TIMEOUT_MS);
  // An attempt gets at most half of the remaining time, so that other nodes can still be tried if this node has no
  // majority.
  const waitMs = nodeTimeoutMs(Math.min(maxWaitMs, remainingMs / 2));
  let nodeMs = waitMs;
  // A slow node must not give up a renewal that still counts. A second attempt can look for a better node meanwhile.
  if (leaseMs !== undefined && !hasOverdue) nodeMs = nodeTimeoutMs(deadline.remainingMs);
  else if (write === null && nodeTimeouts > 0)
    nodeMs = nodeTimeoutMs(Math.min(maxWaitMs * 2 ** nodeTimeouts, remainingMs / 2));
  // A stream's response begins at once, and the node waits for changes afterwards.
  const heldMs = message.onPart ? 0 : holdMs;
  const replyMs = waitMs + heldMs + REPLY_GRACE_MS + (isPatient && nodes.all.length === 1 ? waitMs : 0);
  const timeout = sentId === null ? nodeMs : timeoutWithCall(nodeMs, sentId);
  let target = `${message.target}${message.target.includes("?") ? "&" : "?"}timeout=${timeout}`;
  const cluster = call.namesCluster && write?.nextCluster();
  if (cluster) target += `&${CLUSTER_PARAMETER}=${encodeURIComponent(cluster)}`;
  return {
    node,
    message: { ...message, target, urgency: isUrgent ? 0 : caller.isForLocks ? 1 : 2 },
    idempotencyKey,
    replyTimeoutMs: leaseMs === undefined ? replyMs : Math.min(replyMs, timeoutMs),
    startedAt: performance.now(),
    wallTime: Date.now(),
  };
}

/** The request that asks `node` which cluster it is in. */
export function prepareProbe(node: KnownNode, { remainingMs }: Deadline): PreparedRequest {
  return {
    node,
    message: PROBE,
    idempotencyKey: null,
    replyTimeoutMs: Math.ceil(Math.min(READ_TIMEOUT_MS, remainingMs / 2)) + REPLY_GRACE_MS,
    startedAt: performance.now(),
    wallTime: Date.now(),
  };
}

function nodeTimeoutMs(wantedMs: number): number {
  return Math.max(1, Math.floor(Math.min(MAX_NODE_WAIT_MS, wantedMs)));
}
