import type { NeededEntries } from "../../storage/log-sweep.ts";
import { PART_OVERHEAD_BYTES } from "../../storage/trimmed-entry.ts";
import { valueEntry } from "../keys/key-extra.ts";
import type { KeyState } from "../keys/key-state.ts";
import { isAbsent } from "../keys/key-state.ts";
import type { OpenScans } from "../lists/open-scans.ts";
import type { KeyCache } from "../memory/key-cache.ts";
import type { KeyTables } from "../tables/key-tables.ts";

const BITS_PER_ENTRY = 16;
const MIN_BITS = 1 << 20;
const MIN_SUMS = 1 << 15;
/** Two odd multipliers for hashing indexes into the filter: the golden ratio constant, and a constant from MurmurHash3. */
const SPREAD_LOW = 0x9e3779b1;
const SPREAD_HIGH = 0x85ebca6b;
/**
 * Limits the memory for trimming, which rewrites a sparse (mostly obsolete) log entry to keep only its live values. One
 * search records the positions of at most this many values, in about 10 MB. Each entry counts as a few extra values, for its
 * own overhead.
 */
const MAX_SPARSE_VALUES = 200_000;
const VALUES_PER_SPARSE_ENTRY = 4;
/** The most values whose locations the first pass caches, in about a megabyte. */
const MAX_CACHED_LOCATIONS = 16_384;

/** A value's location in the log, and the length of its key if known. */
type Value = Pick<KeyState, "revision" | "extra" | "valueOffset" | "valueLength"> & {
  readonly keyLength?: number;
};

/**
 * The criteria for trimming a log entry: its index is at most `upTo`, it has at least `minBytes`, and at most the fraction
 * `liveShare` of it is still needed.
 */
export interface Trimming {
  readonly upTo: number;
  readonly minBytes: number;
  readonly liveShare: number;
}

/**
 * Finds, in steps, the log entries that compaction must keep: those with a key's current value, or a value that an open list
 * still shows. Returns a predicate that is true for every such entry that was flushed before the first step, and for a few
 * false positives. `salt` must differ from that of the last search, so that the false positives differ too.
 *
 * Key states move during the search. This order makes sure that none is missed:
 * 1. The states that are newer than the key table are noted in the first step.
 * 2. All other states are in the key table, and stay there until their keys change.
 * 3. An open list keeps the old state of a key that changes. So the lists are searched last.
 *
 * If some entries are sparse (mostly obsolete), their live values are collected, for trimming. That takes a second pass in the
 * same order only if the old entries hold more values than the first pass caches.
 */
export function* findNeededEntries(
  tables: KeyTables,
  cache: KeyCache,
  scans: OpenScans,
  salt: number,
  trimming: Trimming | null = null,
): Generator<void, NeededEntries> {
  // Copy the records' fields, because the records are mutated while the search runs.
  const newest = cache
    .dirtyInAnyOrder("")
    .filter((record) => !isAbsent(record))
    .map(({ revision, extra, valueOffset, valueLength, keyLength }) => {
      return { revision, extra, valueOffset, valueLength, keyLength };
    });
  function* visitValues(visit: (entry: number, value: Value) => void): Generator<void, void> {
    for (const value of newest) visit(valueEntry(value), value);
    yield;
    for (const rows of tables.presentRows()) {
      for (const row of rows) visit(valueEntry(row), row);
      yield;
    }
    for (const state of scans.heldStates()) visit(valueEntry(state), state);
  }

  const found = new IndexFilter(tables.blocks.rows + newest.length, salt);
  const live = new EntrySums(tables.blocks.rows + newest.length, salt);
  const values = new EntrySums(tables.blocks.rows + newest.length, salt);
  const locations: [entry: number, offset: number, length: number][] = [];
  yield* visitValues((entry, { keyLength = 0, valueOffset, valueLength }) => {
    if (trimming !== null && entry <= trimming.upTo && locations.length <= MAX_CACHED_LOCATIONS)
      locations.push([entry, valueOffset, valueLength]);
    found.add(entry);
    values.add(entry, 1);
    // Count the key's bytes as live too, because the sum is compared with the whole entry's size. Otherwise an entry with
    // long keys and short values would look mostly obsolete although all its values are live.
    live.add(entry, keyLength + valueLength + PART_OVERHEAD_BYTES);
  });
  const isNeeded = (index: number) => found.mayHave(index);
  if (trimming === null) return isNeeded;

  const sparse = new Map<number, Map<number, number>>();
  let left = MAX_SPARSE_VALUES;
  for (const sizes of tables.values.entrySizes(trimming)) {
    for (const { index, size } of sizes) {
      if (left <= 0 || !isNeeded(index) || live.atMost(index) > trimming.liveShare * size) continue;
      sparse.set(index, new Map());
      left -= values.atMost(index) + VALUES_PER_SPARSE_ENTRY;
    }
    yield;
  }
  if (sparse.size === 0) return isNeeded;
  const keep = (entry: number, offset: number, length: number): void => {
    if (length > 0) sparse.get(entry)?.set(offset, length);
  };
  if (locations.length <= MAX_CACHED_LOCATIONS) for (const value of locations) keep(...value);
  else yield* visitValues((entry, { valueOffset, valueLength }) => keep(entry, valueOffset, valueLength));
  return Object.assign(isNeeded, { sparse, hasMoreSparse: left <= 0 });
}

function spread(index: number, salt: number): number {
  const high = Math.floor(index / 2 ** 32);
  return Math.imul((index ^ Math.imul(high + salt, SPREAD_HIGH)) | 0, SPREAD_LOW);
}

/**
 * Approximate sums per log entry, in a hash table of a few bytes per key. Colliding entries share a counter, so each sum is
 * an upper bound.
 */
class EntrySums {
  readonly #sums: Float32Array;
  readonly #shift: number;
  readonly #salt: number;

  constructor(keys: number, salt: number) {
    this.#sums = new Float32Array(Math.max(MIN_SUMS, 2 ** Math.ceil(Math.log2(keys + 1))));
    this.#shift = 32 - Math.log2(this.#sums.length);
    this.#salt = salt;
  }

  add(index: number, amount: number): void {
    this.#sums[spread(index, this.#salt) >>> this.#shift]! += amount;
  }

  atMost(index: number): number {
    return this.#sums[spread(index, this.#salt) >>> this.#shift]!;
  }
}

/**
 * A probabilistic set of indexes, with two bytes per index. It has no false negatives, and up to one false positive in
 * sixteen, so some unneeded entries survive a compaction. Each salt has different false positives, so those entries do not
 * survive for long.
 */
class IndexFilter {
  readonly #bits: Int32Array;
  readonly #shift: number;
  readonly #salt: number;

  constructor(expected: number, salt: number) {
    const size = Math.max(MIN_BITS, 2 ** Math.ceil(Math.log2(expected * BITS_PER_ENTRY + 1)));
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
    return spread(index, this.#salt) >>> this.#shift;
  }
}
