import { RaftLiteError } from "../errors.ts";
import { printable } from "../text/printable.ts";
import { fieldsOf } from "../util/json.ts";

/**
 * What an error of a call to a Durable Object means, for the single cluster and for groups. The properties and messages are
 * from developers.cloudflare.com, "Durable Objects": "Error handling", "Troubleshooting" and "Spending limits".
 *
 * No such error proves that the call did not run. An object can be overloaded, or reach a limit, in the middle of it.
 */
export type PlatformErrorKind =
  /** The object or the account has too much load. A retry adds to it. */
  | "overloaded"
  /** The account's spending limit or a daily limit of the free plan is reached, or the request's number of calls. */
  | "limit"
  /** The object was reset, as by a deployment, or the connection was lost. A new stub may reach it. */
  | "transient"
  /** The object's own code has thrown, or has exceeded its memory or processor time. */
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

/** Whether the object must not be called again for this request. */
export function forbidsRetry({ kind }: PlatformError): boolean {
  return kind === "overloaded" || kind === "limit";
}

/** The error for a client whose request has ended with `cause`. What the object's own code has thrown is only for the log. */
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

/** The refusal of a node whose storage has thrown `error`, or its cause, for a limit of the account. null: for another reason. */
export function limitError(error: unknown): RaftLiteError | null {
  const found = classifyError(error instanceof RaftLiteError ? error.cause : error);
  if (found.kind !== "limit") return null;
  const message = `the platform refuses this node's storage (${found.reason})`;
  return new RaftLiteError("platform-limit", message, { status: 503, details: { outcome: "none" } });
}
