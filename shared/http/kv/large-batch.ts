import { DEFAULT_WRITE_QUEUE_LIMITS } from "../../replica/defaults.ts";
import { LARGE_BODY_BYTES } from "../limits.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const BRACE = 0x7b;
/** The body itself is an object too. */
const MAX_OBJECTS = 1 + DEFAULT_WRITE_QUEUE_LIMITS.smallOperations;
/** The JSON around the key and value of a put is this much longer than the command's own encoding. */
const EXTRA_BYTES_PER_OPERATION = 19;
const MIN_ENCODED_SHARE = 1 / 4;

/** Whether a batch's JSON shows, without being parsed, that the batch is not a small write. Reads only its first operations. */
export function isLargeBatch(body: Uint8Array): boolean {
  if (body.length >= LARGE_BODY_BYTES) return true;
  let objects = 0;
  let isInString = false;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH) at++;
    else if (byte === BRACE && !isInString && ++objects > MAX_OBJECTS) return true;
  }
  return false;
}

/** Estimates the size of a batch's command from its JSON, because the limit on pending bytes applies to commands. */
export function encodedBytes(body: Uint8Array): number {
  const least = Math.ceil(MIN_ENCODED_SHARE * body.length);
  let bytes = body.length;
  for (let at = body.indexOf(BRACE); at >= 0 && bytes > least; at = body.indexOf(BRACE, at + 1))
    bytes -= EXTRA_BYTES_PER_OPERATION;
  return Math.max(least, bytes);
}
