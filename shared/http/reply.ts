import { RaftLiteError } from "../errors.ts";
import { TIME_HEADER } from "../protocol/idempotency-key.ts";
import { problemText } from "../protocol/problem-text.ts";
import { publicMessage, SEE_THE_LOG } from "../protocol/program-failure.ts";
import { printable } from "../text/printable.ts";
import { withRetryStatus } from "./consul/retry-status.ts";
import type { HttpHost } from "./host.ts";
import type { HttpRequest } from "./request.ts";

export const JSON_TYPE = "application/json";

/**
 * Encodes JSON with control characters escaped, so that a value stored by one client cannot control the terminal of another
 * that prints the response. The escapes do not change the JSON's meaning.
 */
export function jsonText(value: unknown): string {
  return printable(JSON.stringify(value));
}

export function jsonReply(host: HttpHost, value: unknown): Response {
  return host.respond(jsonText(value), { status: 200, headers: { "content-type": JSON_TYPE } });
}

/** Responds with JSON and forbids caching. */
export function freshReply(host: HttpHost, json: string | ReadableStream<Uint8Array> | null): Response {
  return host.respond(json, {
    status: 200,
    headers: { "content-type": JSON_TYPE, "cache-control": "no-store" },
  });
}

export const PROBLEM_TYPE = "application/problem+json";

/** An error as RFC 9457 problem details (problem-text.ts). */
export function problemReply(
  host: HttpHost,
  error: RaftLiteError,
  moreHeaders: Readonly<Record<string, string>> = {},
): Response {
  const headers = { ...headersOf(error), ...moreHeaders };
  const { code, status, details } = error;
  const message = publicMessage(error);
  const shown = message === error.message ? error : new RaftLiteError(code, message, { status, details });
  return host.respond(problemText(shown), { status, headers });
}

/** Builds the error response to a client's request. Clients that retry only after 500 get that status instead of 503. */
export function errorReply(host: HttpHost, request: HttpRequest, cause: unknown): Response {
  return problemReply(host, withRetryStatus(request, publicError(cause)));
}

/** The error that a client may see. For an unexpected error it says only that the cause is in the node's log. */
export function publicError(cause: unknown): RaftLiteError {
  if (cause instanceof RaftLiteError) return cause;
  return new RaftLiteError("internal", SEE_THE_LOG, { status: 500, cause });
}

/**
 * The key in an error's details that holds the cluster's clock, for the header `raft-time`. As a symbol, it stays out of the
 * JSON body.
 */
const LOG_TIME = Symbol("log time");

/**
 * Attaches the cluster's clock to an error, for the header `raft-time`, from which clients compute the expiry of their call
 * ids. `time` is the timestamp of the failed call's log entry. If an idempotency key was rejected for its expiry, the time
 * comes from the error's details instead.
 */
export function withLogTime(error: RaftLiteError, time?: number): RaftLiteError {
  const { code, message, status, details, cause } = error;
  const logTime = time ?? (status === 503 && details.applied !== true ? details.time : undefined);
  if (typeof logTime !== "number") return error;
  return new RaftLiteError(code, message, { status, details: { ...details, [LOG_TIME]: logTime }, cause });
}

export function headersOf({ status, details }: RaftLiteError): Record<string, string> {
  const headers: Record<string, string> = { "content-type": PROBLEM_TYPE };
  if (status === 401) headers["www-authenticate"] = 'Bearer realm="raft-lite"';
  if (status === 405 && Array.isArray(details.allow)) headers.allow = details.allow.join(", ");
  if (status === 429) headers["retry-after"] = "1";
  if (LOG_TIME in details) headers[TIME_HEADER] = String(details[LOG_TIME]);
  return headers;
}
