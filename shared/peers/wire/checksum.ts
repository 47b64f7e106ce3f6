import { badMessage } from "../../replica/codec/fields.ts";
import { crc32 } from "../../util/crc32.ts";

/**
 * The CRC-32 of a whole exchange. TCP's checksum is weak, and every proxy and tunnel computes it anew. A receiver would
 * store an altered entry with a valid row checksum.
 *
 * The checksum is the first field of a JSON exchange, and the first message of a packed one. An exchange without one is
 * accepted: it may be hand-written, or come from a release that must be told why it is refused. Two separate marks announce the
 * checksum, so that damage to one of them does not turn the check off.
 */

const ALTERED = "the RPC does not match its checksum, so it was altered on the way";

const FIELD = '{"checksum":';
const ALGORITHM = '"crc32:';
const FIELD_LENGTH = FIELD.length + ALGORITHM.length + '00000000",'.length;

/** The start of the packed message: its kind, its length, and "CRC1". The checksum follows. */
const PACKED_MARKS = Uint8Array.of(0xff, 8, 0, 0, 0, 0x43, 0x52, 0x43, 0x31);
const PACKED_BYTES = PACKED_MARKS.length + 4;
/** The packed message before `fillChecksum` has completed it. */
export const BLANK_CHECKSUM = Uint8Array.of(...PACKED_MARKS, 0, 0, 0, 0);

const utf8 = new TextEncoder();
/** Most exchanges are short. Encoding them here saves an allocation, which takes longer than the checksum. */
const scratch = new Uint8Array(16 << 10);

/** Returns the text of a JSON object with a checksum. `fields` is the object's text after its opening brace. */
export function withChecksum(fields: string): string {
  return checksumField(fields) + fields;
}

/** Throws `bad-message` if a JSON exchange has a checksum that does not match. */
export function verifyText(text: string): void {
  if (!text.startsWith(FIELD) && !text.startsWith(ALGORITHM, FIELD.length)) return;
  if (!text.startsWith(checksumField(text.slice(FIELD_LENGTH)))) throw badMessage(ALTERED);
}

function checksumField(fields: string): string {
  const fits = 3 * fields.length <= scratch.length;
  const bytes = fits ? scratch.subarray(0, utf8.encodeInto(fields, scratch).written) : utf8.encode(fields);
  return `${FIELD}${ALGORITHM}${crc32(bytes, 0).toString(16).padStart(8, "0")}",`;
}

/** Completes the `BLANK_CHECKSUM` at position `at` of a packed exchange. */
export function fillChecksum(bytes: Uint8Array, at: number): void {
  const checksum = checksumAround(bytes, at);
  for (let byte = 0; byte < 4; byte++) bytes[at + PACKED_MARKS.length + byte] = checksum >>> (8 * byte);
}

/**
 * Verifies the checksum at position `at` of a packed exchange, and returns its length: 0 if there is none. Throws
 * `bad-message` if it does not match.
 */
export function verifyPacked(bytes: Uint8Array, at: number): number {
  let hasMark = true;
  for (let byte = 1; byte < PACKED_MARKS.length; byte++) hasMark &&= bytes[at + byte] === PACKED_MARKS[byte];
  const hasKind = bytes[at] === PACKED_MARKS[0];
  if (!hasKind && !hasMark) return 0;
  let sent = 0;
  for (let byte = 0; byte < 4; byte++) sent |= bytes[at + PACKED_MARKS.length + byte]! << (8 * byte);
  if (!hasKind || !hasMark || sent >>> 0 !== checksumAround(bytes, at)) throw badMessage(ALTERED);
  return PACKED_BYTES;
}

function checksumAround(bytes: Uint8Array, at: number): number {
  return crc32(bytes.subarray(at + PACKED_BYTES), crc32(bytes.subarray(0, at), 0));
}

/** Whether a decoder has thrown `error` for a wrong checksum. */
export function isAltered(error: unknown): boolean {
  return error instanceof Error && error.message === ALTERED;
}
