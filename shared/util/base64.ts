/**
 * Base64 (RFC 4648, section 4), strict and padded. Uses the runtime's native codec if there is one, and lookup tables
 * otherwise. `btoa` is avoided, because it takes more than a hundred times as long, which matters for values of up to a
 * megabyte.
 */

export const ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const SHAPE = /^[A-Za-z0-9+/]*={0,2}$/;

/** The native codecs that a runtime may have: Uint8Array's own methods, or Node's Buffer. */
interface Runtime {
  readonly Uint8Array: BytesClass;
  readonly Buffer?: {
    from(buffer: ArrayBufferLike, offset: number, length: number): NodeBuffer;
    from(text: string, encoding: "base64"): NodeBuffer & Uint8Array;
  };
}

interface BytesClass {
  readonly prototype: { toBase64?(this: Uint8Array): string };
  fromBase64?(text: string): Uint8Array;
}

interface NodeBuffer {
  toString(encoding: "base64"): string;
  write(text: string, encoding: "base64"): number;
}

const encode = chooseEncoder(globalThis as unknown as Runtime);
const decode = chooseDecoder(globalThis as unknown as Runtime);

export function toBase64(bytes: Uint8Array): string {
  return encode(bytes);
}

/** Decodes base64. Returns null if `text` is invalid. */
export function fromBase64(text: string): Uint8Array | null {
  if (text.length % 4 !== 0 || !SHAPE.test(text)) return null;
  return decode(text);
}

/** Decodes a client's base64, which may have line breaks: the encoders of Ruby and of coreutils insert them. */
export function fromWrappedBase64(text: string): Uint8Array | null {
  return fromBase64(text) ?? fromBase64(text.replace(/[\r\n]/g, ""));
}

/** A faster `fromBase64` for short-lived results. The result may be a view that keeps a larger buffer in memory. */
export function viewOfBase64(text: string): Uint8Array | null {
  const bytes = (globalThis as unknown as Runtime).Buffer?.from(text, "base64");
  // Node's decoder accepts invalid input, so validate by a round trip: the bytes must encode to the same text.
  return bytes?.toString("base64") === text ? bytes : fromBase64(text);
}

function chooseEncoder({ Uint8Array: { prototype }, Buffer }: Runtime): (bytes: Uint8Array) => string {
  const { toBase64 } = prototype;
  if (toBase64 !== undefined) return (bytes) => toBase64.call(bytes);
  if (Buffer === undefined) return encodeByTable;
  return (bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64");
}

function chooseDecoder({ Uint8Array: { fromBase64 }, Buffer }: Runtime): (text: string) => Uint8Array {
  if (fromBase64 !== undefined) return fromBase64;
  if (Buffer === undefined) return decodeByTable;
  return (text) => {
    // Avoids Buffer's shared pool, because a small value would keep a large slab alive.
    const bytes = new Uint8Array(decodedLength(text));
    Buffer.from(bytes.buffer, 0, bytes.length).write(text, "base64");
    return bytes;
  };
}

function decodedLength(text: string): number {
  const padding = text.endsWith("==") ? 2 : text.endsWith("=") ? 1 : 0;
  return (text.length / 4) * 3 - padding;
}

const CODES = Uint8Array.from(ALPHABET, (character) => character.charCodeAt(0));
const PADDING = "=".charCodeAt(0);
let ascii: InstanceType<typeof TextDecoder> | undefined;

function encodeByTable(bytes: Uint8Array): string {
  const text = new Uint8Array(Math.ceil(bytes.length / 3) * 4);
  for (let from = 0, to = 0; from < bytes.length; from += 3, to += 4) {
    const group = (bytes[from]! << 16) | ((bytes[from + 1] ?? 0) << 8) | (bytes[from + 2] ?? 0);
    text[to] = CODES[group >> 18]!;
    text[to + 1] = CODES[(group >> 12) & 63]!;
    text[to + 2] = from + 1 < bytes.length ? CODES[(group >> 6) & 63]! : PADDING;
    text[to + 3] = from + 2 < bytes.length ? CODES[group & 63]! : PADDING;
  }
  ascii ??= new TextDecoder();
  return ascii.decode(text);
}

/** The six-bit value of each base64 character, indexed by character code; 0 for the padding. */
const SIXES = new Uint8Array(128);
for (let six = 0; six < 64; six++) SIXES[ALPHABET.charCodeAt(six)] = six;

function decodeByTable(text: string): Uint8Array {
  const bytes = new Uint8Array(decodedLength(text));
  for (let from = 0, to = 0; from < text.length; from += 4, to += 3) {
    let group = 0;
    for (let at = from; at < from + 4; at++) group = (group << 6) | SIXES[text.charCodeAt(at)]!;
    bytes[to] = group >> 16;
    // The last group needs no bounds check, because a typed array ignores writes beyond its end.
    bytes[to + 1] = group >> 8;
    bytes[to + 2] = group;
  }
  return bytes;
}
