import { RaftLiteError } from "../../errors.ts";
import {
  EXPIRY_TIME_RANGE,
  isExpireInMs,
  isExpiresAt,
  MAX_EXPIRING_VALUE_BYTES,
  VALUE_TOO_LARGE,
} from "../../protocol/expiry.ts";
import { checkEncodedKey } from "../keys/keys.ts";

/** Rules for writing and for reading a list of operations. `encodeOperations` describes the layout. */

/** The maximum number of operations in one entry. */
export const MAX_OPERATIONS = 4096;

/** The bits of a batch's flags byte. */
export const ATOMIC = 1;
export const WITH_EXPIRY = 0x20;
export const WIDE_FLAGS = 0x40;
/** The kinds of operations. */
export const PUT = 1;
export const DELETE = 2;
export const DELETE_PREFIX = 0x22;
export type OperationKind = typeof PUT | typeof DELETE | typeof DELETE_PREFIX;
/** The bit in an operation's kind byte that says that the operation has a `cas`. */
export const HAS_CAS = 0x10;

/** The bits in a put's kind byte that say that a duration or an expiry time follows. Valid only in a batch `WITH_EXPIRY`. */
export const HAS_DURATION = 0x40;
export const HAS_EXPIRY_TIME = 0x80;

/**
 * When a key expires: `inMs` milliseconds (1 s to 10 years) after the time of the put's log entry, or at `atMs` milliseconds
 * since the epoch. The expiry time may be in the past, but not before 2020.
 */
export type Expiry = { readonly inMs: number } | { readonly atMs: number };

/**
 * Throws `bad-expiry` 400 or `value-too-large` 413. The limits are part of cluster version 8: changing one needs a new
 * cluster version.
 */
export function checkExpiry(expiry: Expiry, valueLength: number, position: number): void {
  const problem = problemOf(expiry);
  if (problem !== null)
    throw withPosition(new RaftLiteError("bad-expiry", problem, { status: 400 }), position);
  if (valueLength > MAX_EXPIRING_VALUE_BYTES)
    throw withPosition(new RaftLiteError("value-too-large", VALUE_TOO_LARGE, { status: 413 }), position);
}

function problemOf(expiry: Expiry): string | null {
  if (typeof expiry !== "object" || expiry === null || "inMs" in expiry === "atMs" in expiry)
    return "an expiry has either inMs or atMs";
  if ("inMs" in expiry) return isExpireInMs(expiry.inMs) ? null : "the duration is not from 1 s to 10 years";
  return isExpiresAt(expiry.atMs) ? null : `the moment of expiry is not ${EXPIRY_TIME_RANGE}`;
}

export function checkCount(count: number): void {
  if (count < 1) throw badOperation("there are no operations");
  if (count > MAX_OPERATIONS) throw badOperation(`there are more than ${MAX_OPERATIONS} operations`);
}

export function checkNumbers(cas: number | null, flags: number, recurse: boolean, position: number): void {
  if (cas !== null && !isIndex(cas)) {
    throw badOperation("cas is not a whole number from 0 to 2^53-1", position);
  }
  if (recurse && cas !== null) throw badOperation("cas and recurse cannot stand in one operation", position);
  if (!isIndex(flags)) throw badOperation("flags is not a whole number from 0 to 2^53-1", position);
}

export function checkEncodedKeyOf(position: number, length: number, mayBeEmpty: boolean): void {
  try {
    checkEncodedKey(length, mayBeEmpty);
  } catch (error) {
    throw withPosition(error, position);
  }
}

/** Returns a copy of a RaftLiteError that names the position of its operation. Returns any other error unchanged. */
export function withPosition(error: unknown, position: number): unknown {
  if (!(error instanceof RaftLiteError)) return error;
  return new RaftLiteError(error.code, `operation ${position}: ${error.message}`, {
    status: error.status,
    details: { operation: position },
  });
}

function isIndex(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

export function badOperation(what: string, position?: number): RaftLiteError {
  if (position === undefined) return new RaftLiteError("bad-operation", what, { status: 400 });
  const details = { operation: position };
  return new RaftLiteError("bad-operation", `operation ${position}: ${what}`, { status: 400, details });
}
