import { fieldsOf } from "../../util/json.ts";

/**
 * The URL origins to which the runtime's connection pool, shared by all clients, may hold a connection. An origin is added
 * when it responds, and removed when it refuses a connection.
 */
const pooledOrigins = new Set<string>();

/**
 * Decides whether a rejection of `fetch` proves that a request was not sent. Create the record before sending, because it
 * notes whether the request may reuse a pooled connection.
 */
export class SendRecord {
  readonly #origin: string;
  readonly #mayReuseConnection: boolean;

  constructor(url: string) {
    this.#origin = /^[^/]*\/\/[^/]*/.exec(url)?.[0] ?? url;
    this.#mayReuseConnection = pooledOrigins.has(this.#origin);
  }

  recordResponse(): void {
    pooledOrigins.add(this.#origin);
  }

  /**
   * Whether `error` proves that the request was never sent. A refused connection normally does. But Bun and Deno silently
   * resend a request when a pooled connection breaks, so a first copy may have arrived. There the refusal is proof only if
   * no pooled connection could have been used.
   */
  provesUnsent(error: unknown): boolean {
    if (wasNeverSent(error)) return true;
    if (!isUnconnectedInBunOrDeno(error)) return false;
    pooledOrigins.delete(this.#origin);
    return !this.#mayReuseConnection;
  }
}

/**
 * Whether a rejection of Node's `fetch` (undici) proves that the request was not sent, because no connection could be
 * opened. It rejects with "fetch failed" and the system's error as `cause`. The `syscall` of that error is `getaddrinfo`
 * or `connect` before anything is written, and `read` or `write` after it.
 *
 * Node's fetch never sends a request twice by itself, so the refused connection is not that of a second copy
 * (test/shared/client/transport/never-sent.test.ts checks it). Browsers and Workers report a refused connection like one that
 * broke half way. So there every failure counts as "perhaps sent".
 */
export function wasNeverSent(error: unknown): boolean {
  return isBeforeConnection(fieldsOf(error).cause);
}

function isBeforeConnection(cause: unknown): boolean {
  const { errors, syscall, code } = fieldsOf(cause);
  // A host with several IP addresses yields one error for each address.
  if (Array.isArray(errors)) return errors.length > 0 && errors.every(isBeforeConnection);
  return syscall === "connect" || syscall === "getaddrinfo" || code === "UND_ERR_CONNECT_TIMEOUT";
}

/**
 * Whether `error` is a failure to connect in Bun or Deno. Bun puts the system error's fields on the error itself, and Deno
 * provides only a message. Any other form counts as "perhaps sent".
 */
function isUnconnectedInBunOrDeno(error: unknown): boolean {
  const { code, message, cause } = fieldsOf(error);
  if (code === "ConnectionRefused" || isBeforeConnection(error)) return true;
  return /: client error \(Connect\): /.test(String(fieldsOf(cause).message ?? message));
}

/** Why a connection failed, in a few words. */
export function networkReason(error: unknown): string {
  const { cause, message: outer } = fieldsOf(error);
  const { code = fieldsOf(error).code, message: inner } = fieldsOf(cause);
  if (code === "ECONNREFUSED") return "connection refused";
  if (code === "ENOTFOUND" || code === "EAI_AGAIN") return "no such host";
  if (code === "UND_ERR_CONNECT_TIMEOUT") return "connection timed out";
  if (typeof inner === "string" && inner !== "") return inner;
  return typeof outer === "string" && outer !== "" ? outer : "the connection failed";
}
