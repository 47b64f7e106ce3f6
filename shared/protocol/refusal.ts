import type { ErrorCode } from "../error-codes.ts";
import { RaftLiteError } from "../errors.ts";
import { deliberate } from "./program-failure.ts";

/**
 * The result that a state machine returns to reject a command without changing anything. Like any other result, it is
 * identical on all nodes and is plain data that can be sent as JSON. The caller receives it as an error.
 */
export interface Refusal {
  /** The error code, like `RaftLiteError.code`. */
  readonly refused: ErrorCode;
  readonly message: string;
  /** The HTTP status code to return. */
  readonly status: number;
  /** The error's details, including its `outcome`. By default, the outcome is derived from the status. */
  readonly details?: Readonly<Record<string, unknown>>;
}

/** The refusals that this module has created, each with the exception behind it, if any. */
const madeRefusals = new WeakMap<object, unknown>();
/** Results that have the fields of a refusal, but are ordinary results. */
const lookalikes = new WeakSet<object>();

export function refusal(error: RaftLiteError): Refusal {
  const made = { refused: error.code, message: error.message, status: error.status };
  if (deliberate(error) !== error) Object.assign(made, { details: { deliberate: true } });
  madeRefusals.set(made, undefined);
  return made;
}

/** The result of a command whose handler threw `exception`. Remote callers do not get `message`. */
export function commandFailure(message: string, exception: unknown): Refusal {
  const made: Refusal = { refused: "command-failed", message, status: 500 };
  madeRefusals.set(made, exception);
  return made;
}

/**
 * Returns whether a result is a refusal. The check is structural, because a state machine class may build a refusal by hand
 * or read one from its tables. Results marked with `asResult` are excluded.
 */
export function isRefusal(result: unknown): result is Refusal {
  return hasRefusalFields(result) && !lookalikes.has(result);
}

/** Whether `value` was created by `refusal`, compared by identity. */
export function isMadeRefusal(value: unknown): boolean {
  return madeRefusals.has(value as object);
}

/** Returns the exception behind a refusal, for the node's log. It is no part of the result. */
export function causeOf(made: Refusal): unknown {
  return madeRefusals.get(made);
}

/** Marks `result`, by identity, as an ordinary result, even if it has the fields of a refusal. */
export function asResult<Result>(result: Result): Result {
  if (hasRefusalFields(result)) lookalikes.add(result);
  return result;
}

/**
 * Whether `result` has the fields of a refusal but was marked as an ordinary result with `asResult`. The mark is tied to
 * object identity, so code that copies such a result must mark the copy too.
 */
export function isLookalike(result: unknown): boolean {
  return lookalikes.has(result as object);
}

function hasRefusalFields(result: unknown): result is Refusal {
  if (typeof result !== "object" || result === null) return false;
  const { refused, message, status } = result as Partial<Refusal>;
  return typeof refused === "string" && typeof message === "string" && typeof status === "number";
}

/**
 * Converts a state machine's refusal to the error that the client gets. Normally the outcome is `none`: the command is in
 * the log, but has changed nothing. A 5xx means that the state machine failed, perhaps halfway through the command. The
 * outcome is then `unknown`, and `applied` tells the client not to retry, unless the refusal itself states the outcome `none`.
 */
export function refusalError({ refused, message, status, details: own }: Refusal): RaftLiteError {
  const details =
    own?.outcome === "none"
      ? own
      : status < 500
        ? { outcome: "none" }
        : { outcome: "unknown", applied: true, ...(own?.deliberate === true && { deliberate: true }) };
  return new RaftLiteError(refused, message, { status, details });
}
