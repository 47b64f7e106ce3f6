import { splitTimeout } from "../protocol/call-id.ts";
import type { CallId } from "../storage/entry.ts";

/** Returns the call id of a client's request, if any (protocol/call-id.ts). `timeoutMs` rejects a malformed id. */
export function clientCallOf(parameters: URLSearchParams): CallId | undefined {
  const text = parameters.size === 0 ? null : parameters.get("timeout");
  return text === null ? undefined : splitTimeout(text).call;
}
