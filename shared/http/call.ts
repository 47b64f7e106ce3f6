import { splitTimeout } from "../protocol/call-id.ts";
import type { CallId } from "../storage/entry.ts";

/**
 * Returns the call id that a client has appended to `?timeout`, if any (protocol/call-id.ts). The parameter is validated
 * elsewhere, by the function `timeoutMs`.
 */
export function clientCallOf(parameters: URLSearchParams): CallId | undefined {
  const text = parameters.size === 0 ? null : parameters.get("timeout");
  return text === null ? undefined : splitTimeout(text).call;
}
