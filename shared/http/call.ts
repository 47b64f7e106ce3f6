import { parseIdempotencyKey, splitTimeout } from "../protocol/idempotency-key.ts";
import type { IdempotencyKey } from "../storage/entry.ts";
import { httpError } from "./http-error.ts";
import type { HttpRequest } from "./request.ts";

/** The idempotency key of a client's write, which is in `?timeout` or in a header (protocol/idempotency-key.ts). */

export const KEY_HEADER = "idempotency-key";

interface KeyedRequest {
  readonly parameters: URLSearchParams;
  readonly headers: HttpRequest["headers"];
}

/** Returns the idempotency key in `?timeout`, if any. The parameter is validated by the function `timeoutMs`. */
export function callInTimeout(parameters: URLSearchParams): IdempotencyKey | undefined {
  const text = parameters.size === 0 ? null : parameters.get("timeout");
  return text === null ? undefined : splitTimeout(text).call;
}

/** Returns the idempotency key in the header, if it is valid. The header is validated by `checkKeyHeader`. */
export function callInHeader(headers: HttpRequest["headers"]): IdempotencyKey | undefined {
  return parseIdempotencyKey(headers.get(KEY_HEADER) ?? "");
}

/** Returns the idempotency key of a write, from either place. Throws as `checkKeyHeader` does. */
export function checkedCallOf(
  parameters: URLSearchParams,
  headers: HttpRequest["headers"],
): IdempotencyKey | undefined {
  const call = callInTimeout(parameters) ?? callInHeader(headers);
  checkKeyHeader({ parameters, headers }, call);
  return call;
}

/** Whether to ignore the header, because it has no valid key and `?timeout` has one. A browser may add a key of its own form. */
export function ignoresKeyHeader({ parameters, headers }: KeyedRequest): boolean {
  return callInHeader(headers) === undefined && callInTimeout(parameters) !== undefined;
}

/**
 * Throws `bad-header` 400 unless the header is absent, ignored, or holds `call`, the id with which the write would be executed.
 * Call it only for a write, because reads and a program's own routes ignore the header.
 */
export function checkKeyHeader(request: KeyedRequest, call: IdempotencyKey | undefined): void {
  const text = request.headers.get(KEY_HEADER);
  if (text === null || ignoresKeyHeader(request)) return;
  if (parseIdempotencyKey(text) === undefined) {
    const message =
      "invalid Idempotency-Key header: expected NONCE-UNTIL, where NONCE is 16 to 32 random lowercase hexadecimal digits, " +
      "and UNTIL is the key's expiry time in Unix milliseconds, at most six minutes ahead";
    throw httpError(400, "bad-header", message);
  }
  if (text !== call?.id)
    throw httpError(
      400,
      "bad-header",
      "the Idempotency-Key header and ?timeout have different keys: send only one",
    );
}
