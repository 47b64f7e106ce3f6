import { RaftLiteError } from "../../errors.ts";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

const FIRST_CAPACITY = 4096;
/**
 * The largest buffer that a writer keeps for reuse. Larger buffers are dropped, so that one large batch does not hold memory
 * permanently.
 */
const MAX_KEPT_BYTES = 256 * 1024;

/**
 * Short byte strings share buffers of this size, because allocating and collecting a buffer for each would dominate their
 * cost.
 */
const SHARED_BYTES = 16 * 1024;
const MAX_SHARED_BYTES = 1024;
let shared = new Uint8Array(SHARED_BYTES);
let sharedLength = 0;

function copyOf(bytes: Uint8Array<ArrayBuffer>, length: number): Uint8Array<ArrayBuffer> {
  if (length > MAX_SHARED_BYTES) return bytes.slice(0, length);
  if (length > SHARED_BYTES - sharedLength) {
    shared = new Uint8Array(SHARED_BYTES);
    sharedLength = 0;
  }
  const copy = shared.subarray(sharedLength, sharedLength + length);
  copy.set(bytes.subarray(0, length));
  sharedLength += length;
  return copy;
}

/**
 * Writes a whole number from 0 to 2^53-1 with seven bits in each byte, the lowest first. `bytes` must have eight free bytes
 * from `at`. Returns the position after the number.
 */
export function putVarint(bytes: Uint8Array, at: number, value: number): number {
  let end = at;
  let rest = value;
  for (; rest >= 2 ** 31; rest = Math.floor(rest / 0x80)) bytes[end++] = (rest % 0x80) | 0x80;
  for (; rest >= 0x80; rest >>>= 7) bytes[end++] = (rest & 0x7f) | 0x80;
  bytes[end++] = rest;
  return end;
}

/**
 * Builds byte strings from single bytes, LEB128 varints and length-prefixed data. Reuses its buffer from one string to the
 * next.
 */
export class ByteWriter {
  #bytes = new Uint8Array(FIRST_CAPACITY);
  #length = 0;

  /** Grows the buffer so that `more` bytes fit. */
  #reserve(more: number): void {
    if (this.#length + more <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(2 * this.#bytes.length, this.#length + more));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
  }

  /** See `putVarint`. */
  varint(value: number): void {
    this.#reserve(8);
    this.#length = putVarint(this.#bytes, this.#length, value);
  }

  /** Writes the length, then the bytes. */
  sized(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** Writes `text` as length-prefixed UTF-8. The text must be well-formed. */
  sizedText(text: string): void {
    this.#reserve(8 + 3 * text.length);
    if (text.length <= MAX_LENGTH_BY_HAND && this.#sizedAscii(text)) return;
    const start = this.#length;
    // Write the length as if the text were ASCII, and correct it below if the UTF-8 is longer.
    this.varint(text.length);
    const { written } = encoder.encodeInto(text, this.#bytes.subarray(this.#length));
    if (written !== text.length) this.#lengthen(start, written);
    this.#length += written;
  }

  /**
   * The fast path of `sizedText`, for short texts whose length prefix fits into one byte. Returns false, and adds nothing,
   * if the text is not ASCII.
   */
  #sizedAscii(text: string): boolean {
    const bytes = this.#bytes;
    let end = this.#length;
    bytes[end++] = text.length;
    for (let at = 0; at < text.length; at++) {
      const unit = text.charCodeAt(at);
      if (unit >= 0x80) return false;
      bytes[end++] = unit;
    }
    this.#length = end;
    return true;
  }

  /** Returns a copy of what was written, which may be a view of a larger buffer. Then starts the next byte string. */
  finish(): Uint8Array<ArrayBuffer> {
    const finished = copyOf(this.#bytes, this.#length);
    this.clear();
    return finished;
  }

  clear(): void {
    this.#length = 0;
    if (this.#bytes.length > MAX_KEPT_BYTES) this.#bytes = new Uint8Array(FIRST_CAPACITY);
  }

  /** Replaces the length prefix at `start` with a larger length. Moves the following text if the prefix needs more bytes. */
  #lengthen(start: number, length: number): void {
    const from = this.#length;
    this.#length = start;
    for (let rest = length; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.#length++;
    this.#length++;
    this.#bytes.copyWithin(this.#length, from, from + length);
    this.#length = start;
    this.varint(length);
  }
}

/** Reads what a ByteWriter wrote. Throws RaftLiteError `bad-operation` 400 for all other bytes. */
export class ByteReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get atEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  byte(): number {
    const byte = this.#bytes[this.#at++];
    if (byte === undefined) throw malformed("ends too early");
    return byte;
  }

  varint(): number {
    const first = this.byte();
    if (first < 0x80) return first;
    let value = first & 0x7f;
    for (let scale = 0x80; ; scale *= 0x80) {
      const byte = this.byte();
      value += (byte & 0x7f) * scale;
      if (!Number.isSafeInteger(value)) throw malformed("holds a number beyond 2^53-1");
      if (byte >= 0x80) continue;
      if (byte === 0) throw malformed("holds a number in more bytes than it needs");
      return value;
    }
  }

  /** Reads a length, and returns a view of that many bytes. */
  sized(): Uint8Array {
    const offset = this.skip(this.varint());
    return this.#bytes.subarray(offset, this.#at);
  }

  text(): string {
    const length = this.varint();
    return length === 0 ? "" : decodeKey(this.#bytes, this.skip(length), length);
  }

  /** Skips `length` bytes and returns where they begin. */
  skip(length: number): number {
    const offset = this.#at;
    if (length > this.#bytes.length - offset) throw malformed("ends too early");
    this.#at += length;
    return offset;
  }
}

/** Decodes the key in `length` bytes at `offset`. Throws like a ByteReader. */
export function decodeKey(bytes: Uint8Array, offset = 0, length = bytes.length - offset): string {
  const units = UNITS[length];
  if (units !== undefined) {
    let all = 0;
    for (let at = 0; at < length; at++) {
      const unit = bytes[offset + at]!;
      units[at] = unit;
      all |= unit;
    }
    // Build the string in one call. The engine would have to flatten a concatenated string before hashing or comparing it.
    if (all < 0x80) return String.fromCharCode(...units);
  }
  try {
    return decoder.decode(bytes.subarray(offset, offset + length));
  } catch {
    throw malformed("holds a key that is not UTF-8");
  }
}

/** Throws like `decodeKey`, but builds no string for an ASCII key. */
export function checkUtf8Key(bytes: Uint8Array, offset: number, length: number): void {
  let all = 0;
  for (let at = offset; at < offset + length; at++) all |= bytes[at]!;
  if (all >= 0x80) decodeKey(bytes, offset, length);
}

/** Keys up to this length are encoded and decoded with a plain loop, which is twice as fast for the usual short ASCII keys. */
const MAX_LENGTH_BY_HAND = 48;
/** Reusable arrays of code units, one for each text length. */
const UNITS: number[][] = Array.from({ length: MAX_LENGTH_BY_HAND + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

function malformed(what: string): RaftLiteError {
  return new RaftLiteError("bad-operation", `the list of operations ${what}`, { status: 400 });
}
