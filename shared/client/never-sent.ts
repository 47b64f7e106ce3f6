import { members } from "../json.ts";

/**
 * Whether a rejection of `fetch` proves that the request was not sent, because no connection could be opened.
 *
 * Only Node's fetch (undici) reports this. It rejects with "fetch failed" and the system's error as `cause`. The
 * `syscall` of that error is `getaddrinfo` or `connect` before anything is written, and `read` or `write` after it.
 * Node's fetch never sends a request twice by itself, so the refused connection is not that of a second copy
 * (test/shared/client/never-sent.test.ts checks it). Browsers and Workers report a refused connection like one that
 * broke half way. So there every failure counts as "perhaps sent".
 */
export function wasNeverSent(error: unknown): boolean {
  return isBeforeConnection(members(error).cause);
}

function isBeforeConnection(cause: unknown): boolean {
  const { errors, syscall, code } = members(cause);
  // One error for each address of the host.
  if (Array.isArray(errors)) return errors.length > 0 && errors.every(isBeforeConnection);
  return syscall === "connect" || syscall === "getaddrinfo" || code === "UND_ERR_CONNECT_TIMEOUT";
}

/** Why a connection failed, in a few words. */
export function networkReason(error: unknown): string {
  const { cause, message: outer } = members(error);
  const { code, message: inner } = members(cause);
  if (code === "ECONNREFUSED") return "connection refused";
  if (code === "ENOTFOUND" || code === "EAI_AGAIN") return "no such host";
  if (code === "UND_ERR_CONNECT_TIMEOUT") return "no connection in time";
  if (typeof inner === "string" && inner !== "") return inner;
  return typeof outer === "string" && outer !== "" ? outer : "the connection failed";
}
