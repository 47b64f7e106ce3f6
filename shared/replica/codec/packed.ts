import { badMessage } from "./fields.ts";

/**
 * The binary encoding of packed messages: numbers as eight-byte floats (every count is a safe integer), lengths in four
 * bytes, and text in UTF-8. Everything is little-endian.
 */

const utf8 = new TextEncoder();
const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Node's `Buffer`, if available, allocates unpooled memory without zeroing it. That is safe because every byte is written
 * before it is read.
 */
const { Buffer } = globalThis as { Buffer?: { allocUnsafeSlow(length: number): Uint8Array<ArrayBuffer> } };
const allocate = (length: number): Uint8Array<ArrayBuffer> =>
  Buffer === undefined ? new Uint8Array(length) : new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);

export class PackedWriter {
  #bytes: Uint8Array<ArrayBuffer>;
  #view: DataView;
  #at = 0;

  /** `expected` is the initial buffer size in bytes. A good estimate avoids reallocation. */
  constructor(expected: number) {
    this.#bytes = allocate(expected);
    this.#view = new DataView(this.#bytes.buffer);
  }

  /** Returns the written bytes. The writer must not be used again. */
  finish(): Uint8Array<ArrayBuffer> {
    return this.#bytes.subarray(0, this.#at);
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#at++] = value;
  }

  number(value: number): void {
    this.#reserve(8);
    this.#view.setFloat64(this.#at, value, true);
    this.#at += 8;
  }

  length(value: number): void {
    this.#reserve(4);
    this.#view.setUint32(this.#at, value, true);
    this.#at += 4;
  }

  /** Writes bytes with a length prefix. */
  sized(bytes: Uint8Array): void {
    this.length(bytes.length);
    this.raw(bytes);
  }

  text(text: string): void {
    // Reserve for the worst case: four bytes for the length, and three UTF-8 bytes for each UTF-16 code unit.
    this.#reserve(4 + 3 * text.length);
    const { written } = utf8.encodeInto(text, this.#bytes.subarray(this.#at + 4));
    this.#view.setUint32(this.#at, written, true);
    this.#at += 4 + written;
  }

  /** Writes bytes without a length prefix. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#at);
    this.#at += bytes.length;
  }

  /** Runs `write`, and returns a view of the bytes that it wrote. */
  written(write: () => void): Uint8Array {
    const start = this.#at;
    write();
    return this.#bytes.subarray(start, this.#at);
  }

  /** Runs `write`, and prefixes its output with the length. */
  section(write: () => void): void {
    this.length(0);
    const start = this.#at;
    write();
    this.#view.setUint32(start - 4, this.#at - start, true);
  }

  #reserve(more: number): void {
    if (this.#at + more <= this.#bytes.length) return;
    const longer = allocate(Math.max(this.#at + more, 2 * this.#bytes.length));
    longer.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = longer;
    this.#view = new DataView(longer.buffer);
  }
}

/** Reads an untrusted packed message. Throws `bad-message` (400) for malformed input. */
export class PackedReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at: number;
  readonly #end: number;

  constructor(
    bytes: Uint8Array,
    at = 0,
    end = bytes.length,
    view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength),
  ) {
    this.#bytes = bytes;
    this.#view = view;
    this.#at = at;
    this.#end = end;
  }

  get atEnd(): boolean {
    return this.#at === this.#end;
  }

  byte(): number {
    const at = this.#take(1);
    return this.#bytes[at] as number;
  }

  number(): number {
    return this.#view.getFloat64(this.#take(8), true);
  }

  /** A whole number from 0 to 2^53 - 1. */
  count(): number {
    const value = this.#view.getFloat64(this.#take(8), true);
    if (!Number.isSafeInteger(value) || value < 0)
      throw badMessage("a packed number is not a non-negative integer");
    return value;
  }

  length(): number {
    return this.#view.getUint32(this.#take(4), true);
  }

  /** Reads length-prefixed bytes. Returns a view, not a copy. */
  sized(): Uint8Array {
    const length = this.length();
    const at = this.#take(length);
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + at, length);
  }

  text(): string {
    return decodeUtf8(this.sized());
  }

  /**
   * Reads a count and that many items. A forged huge count cannot exhaust the memory: each item consumes at least one byte,
   * so reading fails at the message's end.
   */
  list<Item>(read: () => Item): Item[] {
    const items: Item[] = [];
    for (let left = this.length(); left > 0; left--) items.push(read());
    return items;
  }

  /** Returns a reader for the next length-prefixed section, and advances this reader past that section. */
  section(): PackedReader {
    const length = this.length();
    const at = this.#take(length);
    return new PackedReader(this.#bytes, at, at + length, this.#view);
  }

  skip(length: number): void {
    this.#take(length);
  }

  #take(length: number): number {
    const at = this.#at;
    if (length > this.#end - at) throw badMessage("a packed message is truncated");
    this.#at = at + length;
    return at;
  }
}

/** Decodes UTF-8. Throws `bad-message` (400) for invalid bytes. */
export function decodeUtf8(bytes: Uint8Array): string {
  try {
    return strictUtf8.decode(bytes);
  } catch {
    throw badMessage("a packed string is not valid UTF-8");
  }
}
