import { RaftLiteError } from "../errors.ts";
import { printable } from "../text/printable.ts";
import { fieldsOf } from "../util/json.ts";

/**
 * Classifies the errors of calls to a Durable Object, for the single cluster and for groups. The properties and messages are
 * from developers.cloudflare.com, "Durable Objects": "Error handling", "Troubleshooting" and "Spending limits".
 *
 * No such error proves that the call did not run. A Durable Object can become overloaded, or reach a limit, during the call.
 */
export type PlatformErrorKind =
  /** The Durable Object or the account is overloaded. A retry would add load. */
  | "overloaded"
  /** A limit is reached: the account's spending limit, a daily limit of the free plan, or the number of subrequests. */
  | "limit"
  /** The Durable Object was reset, for example by a deployment, or the connection was lost. A new stub may reach it. */
  | "transient"
  /** The Durable Object's own code threw, or exceeded its memory or CPU time limit. */
  | "thrown"
  | "other";

export interface PlatformError {
  readonly kind: PlatformErrorKind;
  /** The error's message, as one line. */
  readonly reason: string;
}

const OVERLOADED = /Durable Object is overloaded|Please back off and try again later/;
const LIMIT = /spending cap for Durable Objects|in Durable Objects free tier|Too many subrequests/;
const RESET = /Durable Object reset because|caused object to be reset/;
const MAX_REASON_LENGTH = 200;

export function classifyError(error: unknown): PlatformError {
  const { message, overloaded, retryable, durableObjectReset, remote } = fieldsOf(error);
  const text = typeof message === "string" ? message : String(error);
  const reason = printable(text.slice(0, MAX_REASON_LENGTH).replace(/\s+/g, " "));
  if (LIMIT.test(text)) return { kind: "limit", reason };
  if (overloaded === true || OVERLOADED.test(text)) return { kind: "overloaded", reason };
  if (retryable === true || durableObjectReset === true || RESET.test(text))
    return { kind: "transient", reason };
  return { kind: remote === true ? "thrown" : "other", reason };
}

/** Whether the Durable Object must not be called again for this request. */
export function forbidsRetry({ kind }: PlatformError): boolean {
  return kind === "overloaded" || kind === "limit";
}

/**
 * Returns the error for a client whose request failed with `cause`. An exception from the Durable Object's own code is only
 * logged, not shown to the client.
 */
export function unreachableError(
  message: string,
  outcome: "none" | "unknown",
  cause: unknown,
): RaftLiteError {
  const { kind, reason } = classifyError(cause);
  const isShown = cause !== undefined && kind !== "thrown";
  const details = { outcome, ...(isShown && { platform: kind }) };
  const text = isShown ? `${message} (${reason})` : message;
  return new RaftLiteError("node-unreachable", text, { status: 503, details, cause });
}

/** Returns a `platform-limit` error if the storage error (or its cause) is due to a limit of the account, otherwise null. */
export function limitError(error: unknown): RaftLiteError | null {
  const found = classifyError(error instanceof RaftLiteError ? error.cause : error);
  if (found.kind !== "limit") return null;
  const message = `the platform refuses this node's storage (${found.reason})`;
  return new RaftLiteError("platform-limit", message, { status: 503, details: { outcome: "none" } });
}
