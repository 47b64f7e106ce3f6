import type { KeyCache } from "./key-cache.ts";
import { valueEntry } from "./key-extra.ts";
import { isAbsent } from "./key-state.ts";
import type { KeyTables } from "./key-tables.ts";
import type { OpenScans } from "./open-scans.ts";

const BITS_PER_ENTRY = 16;
const LEAST_BITS = 1 << 20;
/** Two odd numbers that spread indexes over the filter. The golden ratio, and one from MurmurHash3. */
const SPREAD_LOW = 0x9e3779b1;
const SPREAD_HIGH = 0x85ebca6b;

/**
 * Finds the entries of the log whose bodies hold values of keys, as they are or as open lists show them, step by step. Returns
 * whether an entry may be one of them. That is sure for all entries that were flushed before the first step, although keys
 * change meanwhile. `salt`: another number than the last time.
 *
 *
 * - The states that are newer than the table are noted in the first step. All others are in the table then. Each stays there
 *   until its key changes, and a list that still needs it keeps it from then on.
 * - So the lists are asked last.
 */
export function* findNeededEntries(
  tables: KeyTables,
  cache: KeyCache,
  scans: OpenScans,
  salt: number,
): Generator<void, (index: number) => boolean> {
  const newest = cache.dirtyInAnyOrder("");
  const found = new IndexFilter(tables.blocks.rows + newest.length, salt);
  for (const state of newest) if (!isAbsent(state)) found.add(valueEntry(state));
  yield;
  for (const rows of tables.presentRows()) {
    for (const row of rows) found.add(valueEntry(row));
    yield;
  }
  for (const state of scans.heldStates()) found.add(valueEntry(state));
  return (index) => found.mayHave(index);
}

/**
 * A set of indexes in two bytes for each. It forgets none, but takes up to one in sixteen others for members, so some unneeded
 * entries stay. With another salt it takes others for members, so they do not stay for long.
 */
class IndexFilter {
  readonly #bits: Int32Array;
  readonly #shift: number;
  readonly #salt: number;

  constructor(expected: number, salt: number) {
    const size = Math.max(LEAST_BITS, 2 ** Math.ceil(Math.log2(expected * BITS_PER_ENTRY + 1)));
    this.#bits = new Int32Array(size / 32);
    this.#shift = 32 - Math.log2(size);
    this.#salt = salt;
  }

  add(index: number): void {
    const bit = this.#bitOf(index);
    this.#bits[bit >>> 5]! |= 1 << (bit & 31);
  }

  mayHave(index: number): boolean {
    const bit = this.#bitOf(index);
    return (this.#bits[bit >>> 5]! & (1 << (bit & 31))) !== 0;
  }

  #bitOf(index: number): number {
    const high = Math.floor(index / 2 ** 32);
    return Math.imul((index ^ Math.imul(high + this.#salt, SPREAD_HIGH)) | 0, SPREAD_LOW) >>> this.#shift;
  }
}
