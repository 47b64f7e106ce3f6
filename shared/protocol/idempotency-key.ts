/**
 * The idempotency key of a client command, which may be sent to several members but takes effect only once. `until` is the
 * expiry time, in milliseconds since the epoch. A log entry with this key and a later time has no effect.
 */
export interface IdempotencyKey {
  readonly id: string;
  readonly until: number;
  /** @internal Identifies the write (replica/dedup/fingerprint.ts). By default, the node computes it from the command. */
  readonly fingerprint?: number;
}

/*
 * A request carries its idempotency key as `?timeout=5000-call-NONCE-UNTIL`. Nodes also accept the header
 * `Idempotency-Key: NONCE-UNTIL`.
 *
 * `UNTIL` is a part of the key, so that no two calls have one key and different lifetimes.
 */

/**
 * A response header with the cluster's clock (the time used for log entries), in milliseconds since the epoch. The client
 * bases the expiry of its next idempotency keys on it.
 */
export const TIME_HEADER = "raft-time";

/**
 * A node remembers an idempotency key for at least this long by its own monotonic clock, even if the key has expired by the
 * cluster's clock. A client whose clock is behind sets too early an expiry, and may still be retrying after it. The value
 * equals the client's default timeout.
 */
export const MIN_KEPT_MS = 10_000;

const MARK = "-call-";
const NAME = /^[0-9a-f]{16,32}-([1-9]\d{0,14})$/;

const HEX = "0123456789abcdef";
/** Reused, because a new buffer costs more than the random bytes in it. */
const nonceBytes = /* @__PURE__ */ new Uint8Array(8);

/**
 * Draws the random bytes for each key anew. Bytes drawn in advance would be shared by all processes that resume from one memory
 * snapshot, and the cluster would skip one process's write as a retry of another's. Node's `randomUUID` draws in advance too.
 */
export function createIdempotencyKey(until: number): IdempotencyKey {
  let nonce = "";
  for (const byte of crypto.getRandomValues(nonceBytes)) nonce += HEX[byte >> 4]! + HEX[byte & 15]!;
  return { id: `${nonce}-${until}`, until };
}

export function timeoutWithCall(timeoutMs: number, { id }: IdempotencyKey): string {
  return `${timeoutMs}${MARK}${id}`;
}

/**
 * Splits the value of `?timeout` into timeout and idempotency key. A malformed key stays in `timeout`, which then fails
 * validation.
 */
export function splitTimeout(text: string): { readonly timeout: string; readonly call?: IdempotencyKey } {
  const at = text.indexOf(MARK);
  if (at < 0) return { timeout: text };
  const call = parseIdempotencyKey(text.slice(at + MARK.length));
  return call === undefined ? { timeout: text } : { timeout: text.slice(0, at), call };
}

/** Parses `NONCE-UNTIL`. Returns undefined for any other form. */
export function parseIdempotencyKey(id: string): IdempotencyKey | undefined {
  const until = NAME.exec(id)?.[1];
  return until === undefined ? undefined : { id, until: Number(until) };
}
