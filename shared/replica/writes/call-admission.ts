import type { RaftLiteError } from "../../errors.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { IdempotencyKey } from "../../storage/entry.ts";
import { CHANGE_SCHEMA } from "../../storage/entry.ts";
import type { AppliedCalls } from "../dedup/applied-calls.ts";
import { MAX_CALL_MS } from "../defaults.ts";
import { callExpiredError, callTooEarlyError, tooManyCallsError } from "../refusals.ts";

/**
 * The maximum number of unexpired idempotency keys, in a process and in a Durable Object. With its result, each takes about
 * 170 bytes of storage. In memory it takes 20, or 300 for an object.
 */
export const MAX_CALLS = { process: 1_000_000, durableObject: 100_000 } as const;
/**
 * The maximum number of idempotency keys whose expiry time (`until`) is too far ahead, because the client's clock is wrong. A
 * small limit is enough: a client learns the cluster's time from its first response, and computes later expiry times from that.
 */
const MAX_EARLY_CALLS = 1000;

export interface LogTimes {
  /** The timestamp of the last applied entry. */
  readonly applied: number;
  /** The timestamp that a new entry would get at this node. */
  readonly current: number;
}

/**
 * Returns the error with which to refuse a call that is not applied yet, or null to accept it. Refusing new calls is what
 * limits the memory for idempotency keys. Evicting an unexpired key instead could let a retry execute twice.
 */
export function callRefusal(
  { until }: IdempotencyKey,
  calls: Pick<AppliedCalls, "size" | "countBeyond">,
  { applied, current }: LogTimes,
  maxCalls: number = MAX_CALLS.process,
): RaftLiteError | null {
  // A committed entry is already later than the call's expiry time, so the call can no longer take effect at any member.
  if (applied > until) return callExpiredError(until, Math.max(applied, current));
  const horizon = current + MAX_CALL_MS;
  if (until > horizon && calls.countBeyond(horizon) >= MAX_EARLY_CALLS)
    return callTooEarlyError(until, current);
  return calls.size >= maxCalls && calls.countBeyond(current) >= maxCalls
    ? tooManyCallsError(maxCalls)
    : null;
}

/**
 * Whether a command with schema `sent` can result in an entry with schema `logged`. The two differ for a `defineObject`
 * object, whose log holds the resulting state change instead of the command.
 */
export function isSameKind(sent: number, logged: number): boolean {
  return sent === logged || (logged === CHANGE_SCHEMA && sent !== DELETION_SCHEMA);
}
