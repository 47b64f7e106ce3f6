import { RaftLiteError } from "../../errors.ts";

/** The maximum length of a key's UTF-8. */
export const MAX_KEY_BYTES = 512;

const encoder = new TextEncoder();

/** Throws RaftLiteError `key-too-large` 413 if the UTF-8 of a well-formed key has more than MAX_KEY_BYTES bytes. */
export function checkKeySize(key: string): void {
  // A code unit takes one to three bytes. So only keys of medium length must be encoded to know their size.
  if (3 * key.length <= MAX_KEY_BYTES) return;
  if (key.length <= MAX_KEY_BYTES && encoder.encode(key).length <= MAX_KEY_BYTES) return;
  throw keyTooLarge();
}

/**
 * The UTF-8 of a key or, with `mayBeEmpty`, of a prefix. Throws RaftLiteError `bad-key` 400 if it is empty or contains half a
 * surrogate pair, which UTF-8 cannot express, and `key-too-large` 413 if it has more than MAX_KEY_BYTES bytes.
 */
export function encodeKey(key: string, mayBeEmpty = false): Uint8Array<ArrayBuffer> {
  checkKey(key, mayBeEmpty);
  return encoder.encode(key);
}

/** Validates a key or prefix. Throws like `encodeKey`. */
export function checkKey(key: string, mayBeEmpty: boolean): void {
  if (key === "" && !mayBeEmpty) throw emptyKey();
  if (!key.isWellFormed()) {
    throw new RaftLiteError("bad-key", "the key is not well-formed Unicode", { status: 400 });
  }
  checkKeySize(key);
}

/** Checks the length in bytes of a key that is known to be valid UTF-8. Throws like `encodeKey`. */
export function checkEncodedKey(length: number, mayBeEmpty: boolean): void {
  if (length === 0 && !mayBeEmpty) throw emptyKey();
  if (length > MAX_KEY_BYTES) throw keyTooLarge();
}

function emptyKey(): RaftLiteError {
  return new RaftLiteError("bad-key", "the key is empty", { status: 400 });
}

function keyTooLarge(): RaftLiteError {
  const message = `the key is too large: it is longer than ${MAX_KEY_BYTES} bytes`;
  return new RaftLiteError("key-too-large", message, { status: 413 });
}

/** Sorts after every key, because UTF-8 has no byte FF. */
export const AFTER_ALL_KEYS = Uint8Array.of(0xff);

/** Returns the smallest byte string that sorts after `key`. */
export function keyAfter(key: Uint8Array): Uint8Array<ArrayBuffer> {
  const longer = new Uint8Array(key.length + 1);
  longer.set(key);
  return longer;
}

/** Returns the exclusive upper bound of the keys under `prefix`, by incrementing its last byte, which is never FF in UTF-8. */
export function endOfPrefix(prefix: Uint8Array): Uint8Array<ArrayBuffer> {
  if (prefix.length === 0) return AFTER_ALL_KEYS;
  const end = Uint8Array.from(prefix);
  end[end.length - 1]! += 1;
  return end;
}

/** Where a key's UTF-8 lies within a larger array. */
export interface KeyPlace {
  /** The array that holds the key's bytes. It may contain other keys too. */
  readonly keys: Uint8Array;
  readonly keyOffset: number;
  readonly keyLength: number;
}

/** The same order as `compareBytes`, for keys within larger arrays. */
export function compareKeys(a: KeyPlace, b: KeyPlace): number {
  const shared = Math.min(a.keyLength, b.keyLength);
  for (let at = 0; at < shared; at++) {
    const difference = a.keys[a.keyOffset + at]! - b.keys[b.keyOffset + at]!;
    if (difference !== 0) return difference;
  }
  return a.keyLength - b.keyLength;
}

/** The order of keys: by their bytes, as SQLite compares BLOBs. JavaScript's order of texts differs beyond U+FFFF. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length);
  for (let at = 0; at < shared; at++) {
    const difference = a[at]! - b[at]!;
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
