import type { RaftLiteError } from "../../errors.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { CallId } from "../../storage/entry.ts";
import { CHANGE_SCHEMA } from "../../storage/entry.ts";
import type { AppliedCalls } from "../dedup/applied-calls.ts";
import { MAX_CALL_MS } from "../defaults.ts";
import { callExpiredError, callTooEarlyError, tooManyCallsError } from "./refusals.ts";

/** Ids that may be needed at a time. With their results they take about 300 bytes each. */
export const MAX_CALLS = { process: 500_000, object: 100_000 } as const;
/** Ids of calls that are dated far ahead. A caller learns the log's time from its first answer, so each adds few. */
const MAX_EARLY_CALLS = 1000;

export interface LogTimes {
  /** Of the last applied entry. */
  readonly applied: number;
  /** What a new entry would get here. */
  readonly current: number;
}

/**
 * Why a node does not accept a call that it has not applied; null: it does. No id is forgotten to make room, so the
 * memory for ids is bounded here.
 */
export function callRefusal(
  { until }: CallId,
  calls: Pick<AppliedCalls, "size" | "countBeyond">,
  { applied, current }: LogTimes,
  maxCalls: number = MAX_CALLS.process,
): RaftLiteError | null {
  // The applied log is committed, so no entry of this call can take effect any more, at any member.
  if (applied > until) return callExpiredError(until, Math.max(applied, current));
  const horizon = current + MAX_CALL_MS;
  if (until > horizon && calls.countBeyond(horizon) >= MAX_EARLY_CALLS)
    return callTooEarlyError(until, current);
  return calls.size >= maxCalls && calls.countBeyond(current) >= maxCalls
    ? tooManyCallsError(maxCalls)
    : null;
}

/** Whether an entry of the schema `logged` can be that of a command of the schema `sent`. An object logs a command as its change. */
export function isSameKind(sent: number, logged: number): boolean {
  return sent === logged || (logged === CHANGE_SCHEMA && sent !== DELETION_SCHEMA);
}
