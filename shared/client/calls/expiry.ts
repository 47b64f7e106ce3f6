import {
  EXPIRY_TIME_RANGE,
  isExpireInMs,
  isExpiresAt,
  MAX_EXPIRING_VALUE_BYTES,
  VALUE_TOO_LARGE,
} from "../../protocol/expiry.ts";
import { fieldsOf } from "../../util/json.ts";
import { badInput } from "../errors.ts";
import { bytesOf, isLongerThan, shown } from "./input.ts";

/** The parts of a batch's `putExpiring`. All functions throw ClientError with outcome `none`. */

type ExpiryFields = { readonly expireIn: string } | { readonly expiresAt: number };

/** Returns the fields that carry an operation's expiry, or null if it has none. */
export function expiryFields(operation: object): ExpiryFields | null {
  const { expireInMs, expiresAtMs } = fieldsOf(operation);
  if (expiresAtMs !== undefined) {
    if (expireInMs !== undefined) throw badInput("bad-expiry", "pass a duration or an expiry time, not both");
    if (isExpiresAt(expiresAtMs)) return { expiresAt: expiresAtMs };
    throw badInput("bad-expiry", `the expiry time must be ${EXPIRY_TIME_RANGE}, got ${shown(expiresAtMs)}`);
  }
  if (expireInMs === undefined) return null;
  if (isExpireInMs(expireInMs)) return { expireIn: `${Math.ceil(expireInMs)}ms` };
  throw badInput(
    "bad-expiry",
    `expireInMs must be a number from 1000 ms (1 s) to 10 years, got ${shown(expireInMs)}`,
  );
}

/** Returns the field that carries an expiring value. Text goes as base64 if its escapes could overfill the request. */
export function expiringValue(value: string | Uint8Array): { value: string } | { base64: string } {
  if (typeof value === "string" && !isLongerThan(JSON.stringify(value), MAX_EXPIRING_VALUE_BYTES))
    return { value };
  const bytes = bytesOf(value);
  if (bytes.length > MAX_EXPIRING_VALUE_BYTES) throw badInput("value-too-large", VALUE_TOO_LARGE, 413);
  return { base64: bytes.toBase64() };
}
