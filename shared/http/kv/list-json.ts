import type { StoredKey } from "../../store/keys/stored-key.ts";
import { putBase64 } from "../../util/put-base64.ts";
import { PIECE_LENGTH } from "../json-array.ts";
import { jsonText } from "../reply.ts";
import { rowText } from "./kv-reply.ts";

const FIRST_CAPACITY = 1024;
/** A longer value is encoded by the runtime, whose speed then outweighs the cost of a string. */
const MAX_VALUE_BY_HAND = 384;
/** More than a row needs besides its key and value. */
const ROW_OVERHEAD_BYTES = 256;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const ZERO = 0x30;

const encoder = new TextEncoder();
const NO_BYTES = new Uint8Array(0);
/** The buffer of the last finished piece, which the next piece reuses. So a list that waits for its client holds none. */
let spare = NO_BYTES;

/**
 * Writes a piece of a list's JSON directly as UTF-8. Joining and encoding the rows as strings would take longer than reading
 * them from the store.
 */
export class ListJson {
  /** The number of bytes in the unfinished piece. */
  length = 0;
  #bytes = NO_BYTES;
  #view = new DataView(NO_BYTES.buffer);

  /** Appends text that is known to be ASCII. */
  ascii(text: string): void {
    this.#reserve(text.length);
    this.length = putAscii(this.#bytes, this.length, text);
  }

  /** Appends the bytes of `jsonText(name)`. */
  name(name: string): void {
    this.#reserve(name.length + 2);
    const bytes = this.#bytes;
    let end = this.length;
    bytes[end++] = QUOTE;
    for (let at = 0; at < name.length; at++) {
      const unit = name.charCodeAt(at);
      if (unit < 0x20 || unit > 0x7e || unit === QUOTE || unit === BACKSLASH) {
        this.#text(jsonText(name));
        return;
      }
      bytes[end++] = unit;
    }
    bytes[end++] = QUOTE;
    this.length = end;
  }

  /** Appends the bytes of `rowText(row)`. */
  row(row: StoredKey): void {
    const { value, exactFlags, session, expiresAt } = row;
    if (value.length === 0 || (exactFlags ?? session ?? expiresAt) !== undefined) {
      this.#text(rowText(row));
      return;
    }
    this.ascii('{"Key":');
    this.name(row.key);
    this.#reserve(Math.ceil((4 * value.length) / 3) + ROW_OVERHEAD_BYTES);
    const bytes = this.#bytes;
    let at = putAscii(bytes, this.length, ',"Value":"');
    if (value.length <= MAX_VALUE_BY_HAND) at = putBase64(this.#view, at, value);
    else at += encoder.encodeInto(value.toBase64(), bytes.subarray(at)).written;
    at = putNumber(bytes, putAscii(bytes, at, '","Flags":'), row.flags);
    at = putNumber(bytes, putAscii(bytes, at, ',"CreateIndex":'), row.createRevision);
    at = putNumber(bytes, putAscii(bytes, at, ',"ModifyIndex":'), row.modifyRevision);
    at = putNumber(bytes, putAscii(bytes, at, ',"LockIndex":'), row.lockIndex ?? 0);
    this.length = putAscii(bytes, at, "}");
  }

  /** Returns the piece in a buffer of its own, and begins the next piece. */
  finish(): Uint8Array {
    const piece = this.#bytes.slice(0, this.length);
    if (this.#bytes.length <= 2 * PIECE_LENGTH) spare = this.#bytes;
    this.#use(NO_BYTES);
    this.length = 0;
    return piece;
  }

  #text(text: string): void {
    // Reserve one byte for each character at first, because a long text is nearly all base64.
    this.#reserve(text.length);
    const { read, written } = encoder.encodeInto(text, this.#bytes.subarray(this.length));
    this.length += written;
    if (read === text.length) return;
    this.#reserve(3 * (text.length - read));
    this.#text(text.slice(read));
  }

  #reserve(more: number): void {
    if (this.length + more > this.#bytes.length) this.#grow(this.length + more);
  }

  #grow(needed: number): void {
    let larger = spare;
    if (needed <= larger.length) spare = NO_BYTES;
    else larger = new Uint8Array(Math.max(needed, 2 * this.#bytes.length, FIRST_CAPACITY));
    larger.set(this.#bytes.subarray(0, this.length));
    this.#use(larger);
  }

  #use(bytes: Uint8Array<ArrayBuffer>): void {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
  }
}

/** Writes ASCII text at `from`, and returns the position after it. */
function putAscii(bytes: Uint8Array, from: number, text: string): number {
  for (let at = 0; at < text.length; at++) bytes[from + at] = text.charCodeAt(at);
  return from + text.length;
}

/** Writes `String(value)` at `from`, and returns the position after it. */
function putNumber(bytes: Uint8Array, from: number, value: number): number {
  if ((value & 0x7fffffff) !== value) return putAscii(bytes, from, String(value));
  let end = from + 1;
  for (let rest = value; rest >= 10; rest = (rest / 10) | 0) end++;
  for (let at = end - 1, rest = value; at >= from; at--, rest = (rest / 10) | 0)
    bytes[at] = ZERO + (rest % 10);
  return end;
}
