import { KeyHash } from "../keys/key-hash.ts";
import type { KeyPlace } from "../keys/keys.ts";

const BITS_PER_KEY = 16;
/** How many bits each key sets in the Bloom filter. */
const BITS_SET = 4;
/**
 * The minimum capacities of the Bloom filter's bit arrays. The first is small, because thousands of small stores may share a
 * process. Later arrays are large so that few are needed: a lookup tests all arrays, and each adds false positives.
 */
const MIN_FIRST_KEYS = 256;
const MIN_LATER_KEYS = 8192;
/**
 * The size limit after `shrink`: 64 KiB, the normal size for 32,768 keys. With 100,000 keys, one lookup in twelve is a false
 * positive.
 */
const MAX_SHRUNK_WORDS = 1 << 14;

/**
 * A Bloom filter (1970): it rules out most keys that have no row, so that the table need not be searched. About two in a
 * thousand are false positives. It has several parts. When the last one is full, one of at least twice the size is added.
 */
export class KeyFilter {
  readonly #hash = new KeyHash();
  readonly #parts: Int32Array[] = [];
  /** How many more keys fit into the last part. */
  #capacityLeft = 0;
  #nextSize: number;

  /** `expected`: the number of keys that the first part must hold. */
  constructor(expected: number) {
    this.#nextSize = Math.max(MIN_FIRST_KEYS, 2 ** Math.ceil(Math.log2(expected + 1)));
  }

  add({ keys, keyOffset, keyLength }: KeyPlace): void {
    if (this.#capacityLeft === 0) this.#grow();
    this.#capacityLeft--;
    const part = this.#parts.at(-1)!;
    let hash = this.#hash.of(keys, keyOffset, keyLength);
    for (let bit = 0; bit < BITS_SET; bit++, hash = nextHash(hash)) set(part, hash);
  }

  mayHave(bytes: Uint8Array): boolean {
    const hash = this.#hash.of(bytes, 0, bytes.length);
    return this.#parts.some((part) => hasAll(part, hash));
  }

  /** Saves memory by halving the Bloom filter's largest bit arrays until it fits `MAX_SHRUNK_WORDS`. This adds false positives. */
  shrink(): void {
    const parts = this.#parts;
    while (parts.reduce((words, { length }) => words + length, 0) > MAX_SHRUNK_WORDS) {
      const largest = parts.reduce((a, b) => (b.length > a.length ? b : a));
      const half = new Int32Array(largest.length / 2).map((_, at) => largest[2 * at]! | largest[2 * at + 1]!);
      parts[parts.indexOf(largest)] = half;
    }
  }

  #grow(): void {
    this.#parts.push(new Int32Array((this.#nextSize * BITS_PER_KEY) / 32));
    this.#capacityLeft = this.#nextSize;
    this.#nextSize = Math.max(MIN_LATER_KEYS, 2 * this.#nextSize);
  }
}

function hasAll(part: Int32Array, first: number): boolean {
  let hash = first;
  for (let bit = 0; bit < BITS_SET; bit++, hash = nextHash(hash)) if (!isSet(part, hash)) return false;
  return true;
}

function nextHash(hash: number): number {
  return Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
}

/**
 * Returns the index of a hash's word in `part`, taken from the hash's upper bits. The length of `part` is a power of two, up
 * to 2^27.
 */
function wordOf(part: Int32Array, hash: number): number {
  return hash >>> (Math.clz32(part.length) + 1);
}

/** Returns the mask of a hash's bit within its word, derived by mixing the hash once more. */
function bitOf(hash: number): number {
  return 1 << (Math.imul(hash, 0x27d4eb2f) >>> 27);
}

function set(part: Int32Array, hash: number): void {
  part[wordOf(part, hash)]! |= bitOf(hash);
}

function isSet(part: Int32Array, hash: number): boolean {
  return (part[wordOf(part, hash)]! & bitOf(hash)) !== 0;
}
