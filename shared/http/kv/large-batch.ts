import { DEFAULT_WRITE_QUEUE_LIMITS } from "../../node/defaults.ts";
import { LARGE_BODY_BYTES } from "../limits.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const BRACE = 0x7b;
/** The body itself is an object too. */
const MAX_OBJECTS = 1 + DEFAULT_WRITE_QUEUE_LIMITS.smallOperations;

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
