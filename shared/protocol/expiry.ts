/** The limits of an expiring put, which the client and the HTTP routes both check. */

export const MIN_EXPIRE_IN_MS = 1_000;
/** Ten years of 365 days. */
const MAX_EXPIRE_IN_MS = 87_600 * 3_600_000;
/**
 * `update` writes an expiring key back as base64 in a batch. A value of this size still fits into that request, so every
 * expiring key can be updated, exported and imported.
 */
export const MAX_EXPIRING_VALUE_BYTES = 750_000;

/** The start of 2020. A smaller number is probably in seconds, or a duration, and would delete the key at once. */
const MIN_EXPIRES_AT = 1_577_836_800_000;
/** The latest timestamp that a Date can hold. */
const MAX_EXPIRES_AT = 8.64e15;

export const EXPIRY_TIME_RANGE = "a whole number of milliseconds since 1970, and not before 2020";

export function isExpireInMs(ms: unknown): ms is number {
  return typeof ms === "number" && ms >= MIN_EXPIRE_IN_MS && ms <= MAX_EXPIRE_IN_MS;
}

export function isExpiresAt(ms: unknown): ms is number {
  return Number.isInteger(ms) && (ms as number) >= MIN_EXPIRES_AT && (ms as number) <= MAX_EXPIRES_AT;
}

export const VALUE_TOO_LARGE = `the value is too large: a key that expires holds at most ${MAX_EXPIRING_VALUE_BYTES} bytes`;
