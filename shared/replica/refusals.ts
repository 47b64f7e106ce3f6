import { RaftLiteError } from "../errors.ts";
import type { NodeId } from "../raft/types.ts";

/** Errors for clients and peers that a node cannot serve. */

/** Returns `not-leader`, or `no-leader` if no leader is known. In that case `why` supplies the cause. */
export function notLeaderError(
  leader: NodeId | null,
  leaderUrl: string | null,
  why: () => string | null,
): RaftLiteError {
  if (leader === null) return noLeaderError("No leader is known", "none", why());
  return new RaftLiteError("not-leader", "Not leader", { status: 403, details: { leader, leaderUrl } });
}

/** `message` says what happened to the request. `cause` says why there is no leader, if that is known. */
export function noLeaderError(
  message: string,
  outcome: "none" | "unknown",
  cause: string | null,
): RaftLiteError {
  return new RaftLiteError("no-leader", withCause(message, cause), { status: 503, details: { outcome } });
}

export function withCause(message: string, cause: string | null): string {
  return cause === null ? message : `${message} (${cause})`;
}

/** Returns the error for a command that must not be forwarded, after this node has lost leadership. */
export function deposedError(
  outcome: "none" | "unknown",
  leader: NodeId | null,
  leaderUrl: string | null,
  why: () => string | null,
): RaftLiteError {
  if (outcome === "none") return notLeaderError(leader, leaderUrl, why);
  const message = "this node lost leadership; the command may have been carried out, or may still be";
  return new RaftLiteError("not-leader", message, { status: 503, details: { outcome, leader } });
}

/**
 * This many commands may wait at one node, and as many reads and as many renewals. More are refused with 429. Each kind has its own
 * limit, so that one program's writes cannot cost another its locks.
 */
export const MAX_WAITING = 10_000;

export function overloadedError(waiting: number): RaftLiteError {
  const message = `this node is overloaded (${waiting} pending requests): try again soon`;
  return new RaftLiteError("overloaded", message, { status: 429 });
}

/** Returns the error for a write that has timed out before the node accepted it. */
export function queueTimeoutError(leader: NodeId | null, cause: string | null): RaftLiteError {
  if (leader === null)
    return noLeaderError("timed out waiting for a leader; the command was not carried out", "none", cause);
  const message = "timed out waiting behind other large writes; the command was not carried out";
  return new RaftLiteError("timeout", withCause(message, cause), {
    status: 503,
    details: { outcome: "none", leader },
  });
}

/** The error code for a command that does not fit on the disks. Also the reason of a refusal between nodes. */
export const STORAGE_FULL = "storage-full";

export function storageFullError(): RaftLiteError {
  const message =
    "the cluster's disks are nearly full, so the command was not carried out: delete keys, or add disk space";
  return new RaftLiteError(STORAGE_FULL, message, { status: 507, details: { outcome: "none" } });
}

export function tooLargeError(bytes: number, limitBytes: number): RaftLiteError {
  const message = `the command is ${bytes} bytes, which exceeds the limit of ${limitBytes} bytes`;
  return new RaftLiteError("command-too-large", message, { status: 413 });
}

/**
 * Returns the 503 error of a node that is stopping or has failed. `outcome` says whether the rejected write may have taken
 * effect.
 */
export function unavailableError(
  code: "stopping" | "failed",
  id: NodeId,
  outcome: "none" | "unknown",
): RaftLiteError {
  const message = code === "failed" ? `node ${id} has failed` : `node ${id} is stopping`;
  return new RaftLiteError(code, message, { status: 503, details: { outcome } });
}

/** Returns the error for a command that some members may not support yet. `cause` names those members. */
export function olderMembersError(cause: string | null = null): RaftLiteError {
  const message =
    "not all members are known to support this new command, so it was not carried out. Try again " +
    "when all members run a program that supports it";
  return new RaftLiteError("older-members", withCause(message, cause), {
    status: 409,
    details: { outcome: "none" },
  });
}

/** Returns the error for a first expiring put whose timeout was too short for the leader to raise the cluster version. */
export function clusterVersionTimeoutError(leader: NodeId): RaftLiteError {
  const message = "timed out waiting for the leader to enable key expiry; the command was not carried out";
  return new RaftLiteError("timeout", message, { status: 503, details: { outcome: "none", leader } });
}

/** Returns the error for a held command at a node that has not learned in time whether the cluster supports it. */
export function clusterVersionUnknownError(leader: NodeId, cause: string | null): RaftLiteError {
  const message = "timed out checking whether the cluster supports the command; it was not executed";
  return new RaftLiteError("timeout", withCause(message, cause), {
    status: 503,
    details: { outcome: "none", leader },
  });
}

/** Returns the error for an expiring put at a node whose program wraps the store, and does not run its expiries. */
export function noExpiryError(): RaftLiteError {
  const message =
    "this node's program wraps the key-value store and cannot expire keys: the put was not carried out. Run the store " +
    "itself, or a subclass of it, on every member";
  return new RaftLiteError("older-members", message, { status: 409, details: { outcome: "none" } });
}

/** Returns the error for a stale read on a restarted node whose state may still lack acknowledged commands. */
export function commitUnknownError(): RaftLiteError {
  const message =
    "this node has restarted and does not know yet which of its latest entries were committed; " +
    "try again when there is a leader";
  return new RaftLiteError("commit-unknown", message, { status: 503, details: { outcome: "none" } });
}

/**
 * Returns the error for an expired idempotency key. The outcome `none` covers only this attempt: an earlier attempt may have
 * taken effect and been forgotten. `time` is the log's current timestamp, from which the client can compute a new expiry time
 * (`until`).
 */
export function callExpiredError(until: number, time: number): RaftLiteError {
  const message =
    `the call arrived ${Math.ceil((time - until) / 1000)} s after its deadline, according to the log's clock; ` +
    "this attempt was not executed";
  return new RaftLiteError("call-expired", message, { status: 503, details: { outcome: "none", time } });
}

export function callTooEarlyError(until: number, time: number): RaftLiteError {
  const message =
    `the call's deadline is ${Math.ceil((until - time) / 1000)} s ahead of the log's clock; ` +
    "this attempt was not executed";
  return new RaftLiteError("call-too-early", message, { status: 503, details: { outcome: "none", time } });
}

export function keyReusedError(): RaftLiteError {
  const message =
    "this idempotency key was already used for a different write, so this command was not executed: give each write a new random key";
  return new RaftLiteError("call-id-reused", message, { status: 409, details: { outcome: "none" } });
}

export function tooManyCallsError(count: number): RaftLiteError {
  const message = `this node has reached its limit of ${count} recent write ids: try again soon`;
  return new RaftLiteError("overloaded", message, { status: 429 });
}

export function resultLostError(): RaftLiteError {
  const message = "the call was executed once, but its result is no longer available: read the current state";
  return new RaftLiteError("result-lost", message, {
    status: 500,
    details: { outcome: "unknown", applied: true },
  });
}
