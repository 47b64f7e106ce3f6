import { MAX_OPERATIONS } from "../commands/operation-rules.ts";
import { decodeKey } from "../keys/bytes.ts";
import { KeyHash } from "../keys/key-hash.ts";
import type { KeyPlace } from "../keys/keys.ts";
import { compareKeys, encodeKey, MAX_KEY_BYTES } from "../keys/keys.ts";
import type { ChangeLog } from "../tables/change-log.ts";
import type { RowState } from "../tables/key-row.ts";
import type { KeyTables } from "../tables/key-tables.ts";
import type { Selection } from "./dirty-keys.ts";
import { DirtyKeys, selectAll, sortedUnder } from "./dirty-keys.ts";
import { DroppedKeys } from "./dropped-keys.ts";
import { KeyIndex } from "./key-index.ts";
import type { SavedRecord } from "./key-record.ts";
import { KeyRecord } from "./key-record.ts";

/** Limits that decide when the key table is written and how much is cached. Each dirty key takes a few hundred bytes of memory. */
export interface KeySpaceLimits {
  /** The table is written when this many keys are dirty. */
  readonly dirtyKeys: number;
  /**
   * The key table is brought up to date after this many changes. That limits the startup time, because startup replays all
   * changes that the table lacks.
   */
  readonly dirtyChanges: number;
  /**
   * The key table is brought up to date after this many change log segments. Startup reads one row for each segment that the
   * table lacks, so this limit saves money on hosts that bill row reads. Default: no limit.
   */
  readonly dirtySegments?: number;
  /** The minimum number of keys that a flush writes to the table. A larger number blocks the event loop for longer. */
  readonly keysPerFlush: number;
  /** A flush is due when this many changes have not been written to the key table. */
  readonly changesPerFlush: number;
  /** The most keys that one entry's prefix deletions remove one by one. The remaining keys are deleted by a range tombstone. */
  readonly deletedKeys: number;
  /**
   * If an entry deletes at least this many prefixes, their keys are looked up in small steps beforehand, so that applying
   * the entry does not block the event loop for long.
   */
  readonly prefixesLookedUp: number;
  /** Above this many range tombstones, flushes do extra work to sweep them. */
  readonly deletionsWaiting: number;
  /** Only entries of at least this size are trimmed to their live values. Default: 256. */
  readonly trimmedBytes?: number;
  /** The size of the cache of values (entry-values.ts). Default: 8 MiB. */
  readonly cachedBytes?: number;
  /** @internal The memory for reading single values of large batches (batch-values.ts). Default: 0, so batches are read whole. */
  readonly batchCacheBytes?: number;
  /** When the node quiesces, the store evicts its key records if it has more than this many. Default: 128. */
  readonly quiescedRecords?: number;
  /**
   * The total memory that list reads may use to read ahead values scattered over many log entries (read-ahead.ts). Default:
   * 48 MiB.
   */
  readonly readAheadBytes?: number;
}

export const DEFAULT_LIMITS: KeySpaceLimits = {
  dirtyKeys: 16_384,
  dirtyChanges: 65_536,
  keysPerFlush: 512,
  changesPerFlush: 1024,
  deletedKeys: 1000,
  prefixesLookedUp: 256,
  deletionsWaiting: 8192,
};

/** How many changes startup replays before it yields. Reading them takes a few milliseconds. */
const CHANGES_PER_STEP = 1024;
/**
 * A round of more than `LONG_ROUND_KEYS` writes faster than keys change, by this factor. The last flush of a round is only
 * partly used, so under constant load each round would otherwise be longer than the previous one.
 */
const LONG_ROUND_PACE = 9 / 8;
const LONG_ROUND_KEYS = 32_768;

/** Scratch arrays for `locate` and `findCached`. They hold no state between function calls, so all caches share them. */
const locatedHashes = new Int32Array(MAX_OPERATIONS);
const searchedKey = new Uint8Array(MAX_KEY_BYTES);

/** The offsets and lengths of up to MAX_OPERATIONS keys within one byte string. */
export interface KeyPlaces {
  readonly length: number;
  readonly keyOffsets: Int32Array;
  readonly keyLengths: Int32Array;
}

/**
 * A write-back cache of keys. It holds the dirty keys, whose newest state is not in the key table, and other recently
 * changed keys, so that their next change need not read the table.
 *
 * The table is written in rounds. A round writes the keys that were dirty when it began, some with each flush. So the table
 * may lag behind the change log, and startup replays the changes since the last complete round began.
 *
 * While the node is quiesced, all records may be evicted (dropped-keys.ts). A record in memory is then newer than an
 * evicted one, and an evicted one is newer than the table.
 */
export class KeyCache {
  /** The newest change log segment whose changes are all in the key table; 0 if there is none. */
  writtenSegment: number;
  readonly #tables: KeyTables;
  readonly #log: ChangeLog;
  readonly #limits: KeySpaceLimits;
  /** The keys that were changed in the cache's current generation. */
  #young = new KeyIndex();
  /** The keys that were changed in the previous generation. Every dirty key is in `#young` or `#old`. */
  #old = new KeyIndex();
  readonly #hash = new KeyHash();
  #generation = 1;
  /** The keys that were changed since the last write-back round began. */
  #dirty = new DirtyKeys();
  /** The number of changes since the last write-back round began. */
  #changes = 0;
  /**
   * The keys of the current write-back round, sorted; empty if no round is running. Those before position `#written` are
   * already in the table.
   */
  #round: KeyRecord[] = [];
  #written = 0;
  /** The id of the newest change log segment when the write-back round began. */
  #roundSegment = 0;
  #dropped: DroppedKeys | null = null;
  /** The key at which to resume a write-back round that was interrupted by evicting its records; null if none was interrupted. */
  #roundResumesAt: string | null = null;

  /**
   * `writtenSegment` comes from the table `keys_written`. Run `opening` before any other method, because it loads the
   * changes that the key table lacks.
   */
  constructor(tables: KeyTables, log: ChangeLog, writtenSegment: number, limits: KeySpaceLimits) {
    this.writtenSegment = writtenSegment;
    this.#tables = tables;
    this.#log = log;
    this.#limits = limits;
  }

  /**
   * Replays the changes that the key table lacks. Yields regularly, because after a snapshot was installed their number is
   * unbounded.
   */
  *opening(): Generator<void, void> {
    let segment = this.writtenSegment;
    for (const changes of this.#log.from(segment + 1)) {
      segment++;
      for (const change of changes) {
        const record = this.#inMemory(change.keyBytes) ?? new KeyRecord(change.key, change.keyBytes);
        record.setState(change);
        record.segment = segment;
        this.addDirty(record);
        if (++this.#changes % CHANGES_PER_STEP === 0) yield;
      }
    }
  }

  /** The number of records in memory. */
  get size(): number {
    return this.#young.size + this.#old.size;
  }

  /** Drops all records. Requires that no changes are staged, and that all their values are in the log's table `entries`. */
  dropRecords(): void {
    // Register all keys of the current write-back round as evicted, even those already written to the key table. Lookups
    // prefer the change log's evicted keys to the table, and could otherwise find an older change of such a key there.
    const dirty = [...this.#dirty.under(""), ...this.#round.filter(({ isDirty }) => !isDirty)];
    this.#dropped ??= new DroppedKeys(this.#log, this.#hash);
    this.#dropped.add(dirty);
    this.#roundResumesAt ??= this.#round[this.#written]?.key ?? null;
    this.#round = [];
    this.#written = 0;
    this.#dirty = new DirtyKeys();
    this.#young = new KeyIndex();
    this.#old = new KeyIndex();
    this.#generation++;
  }

  /** Clears the cache of change log segments that were read to look up evicted records. */
  dropSegments(): void {
    this.#dropped?.dropCache();
  }

  /**
   * Loads the evicted records back from the change log, so that a write-back round can write them.
   *
   * Keys that the interrupted round has already written stay in the round, because the next `dropRecords` must register them
   * again. They are not cached, because such a key's row may already show a prefix deletion that the change log lacks. The
   * sweep that applies a prefix deletion skips deleted rows, so it would miss the reloaded record, and the key would come back.
   */
  #restore(): void {
    const resumesAt = this.#roundResumesAt;
    for (const record of this.#droppedUnder("")) {
      const isInRound = resumesAt !== null && record.segment <= this.#roundSegment;
      if (!isInRound) this.addDirty(record);
      else {
        this.#round.push(record);
        if (record.key < resumesAt) this.#written++;
        else this.#index(record);
      }
    }
    this.#dropped = null;
    this.#roundResumesAt = null;
  }

  /** Returns the evicted keys under `prefix`, except those that have changed since their eviction. */
  #droppedUnder(prefix: string, select: Selection = selectAll): KeyRecord[] {
    const isNewest = ({ keyBytes }: KeyRecord) => this.#inMemory(keyBytes) === undefined;
    return select(this.#dropped?.under(prefix) ?? [], isNewest);
  }

  /** The record of a key, from memory or from the table. Throws like `encodeKey`. */
  find(key: string): KeyRecord {
    const cached = this.findCached(key);
    if (cached !== undefined) return cached;
    const record = KeyRecord.named(key);
    // A new record's `keys` holds only its own key. The view `keyBytes` would make the engine allocate a buffer for it.
    const state = this.#tables.find(record.keys);
    if (state === null) return record;
    record.setState(state);
    record.rowSum = state.rowSum;
    return record;
  }

  /** Returns a key's record from memory, or from the change log if it was evicted. Does not read the key table. */
  findCached(key: string): KeyRecord | undefined {
    const bytes = searchedKey;
    const { length } = key;
    if (length > bytes.length) return this.#newestAt(encodeKey(key));
    for (let at = 0; at < length; at++) {
      const unit = key.charCodeAt(at);
      if (unit >= 0x80) return this.#newestAt(encodeKey(key));
      bytes[at] = unit;
    }
    return this.#newestAt(bytes, length);
  }

  /**
   * Returns, for each key in order, its record if cached, or else the decoded key. The keys have at most MAX_KEY_BYTES
   * bytes. Throws like `decodeKey` for a key that is not UTF-8.
   */
  locate(bytes: Uint8Array, { keyOffsets, keyLengths, length: count }: KeyPlaces): (KeyRecord | string)[] {
    const hashes = locatedHashes;
    for (let at = 0; at < count; at++) hashes[at] = this.#hash.of(bytes, keyOffsets[at]!, keyLengths[at]!);
    this.#young.prefetch(hashes, count);
    const located: (KeyRecord | string)[] = [];
    for (let at = 0; at < count; at++) {
      const offset = keyOffsets[at]!;
      const length = keyLengths[at]!;
      located.push(this.#find(hashes[at]!, bytes, offset, length) ?? decodeKey(bytes, offset, length));
    }
    return located;
  }

  #newestAt(bytes: Uint8Array, length = bytes.length): KeyRecord | undefined {
    return this.#inMemory(bytes, 0, length) ?? this.#dropped?.find(bytes, 0, length);
  }

  #inMemory(bytes: Uint8Array, offset = 0, length = bytes.length): KeyRecord | undefined {
    return this.#find(this.#hash.of(bytes, offset, length), bytes, offset, length);
  }

  #find(hash: number, bytes: Uint8Array, offset: number, length: number): KeyRecord | undefined {
    return this.#young.find(hash, bytes, offset, length) ?? this.#old.find(hash, bytes, offset, length);
  }

  /**
   * Stores the `rowSum` of a key's table row in the key's cached record, if there is one. The next write of the row needs
   * it, to subtract it from the block's sum. Called for each row at startup, because records replayed from the change log
   * lack it, and with NO_ROW when a row is removed.
   */
  noteRow({ keys, keyOffset, keyLength }: KeyPlace, rowSum: number): void {
    const record = this.#inMemory(keys, keyOffset, keyLength);
    if (record !== undefined) record.rowSum = rowSum;
  }

  /** The record of a key whose state was read from the table. */
  recordOf(state: RowState): KeyRecord {
    return this.#newestAt(state.keyBytes) ?? KeyRecord.of(state);
  }

  /** Marks a record as dirty, that is, newer than the key table. */
  addDirty(record: KeyRecord): void {
    if (record.generation !== this.#generation) this.#index(record);
    if (record.isDirty) return;
    record.isDirty = true;
    this.#dirty.add(record);
  }

  #index(record: KeyRecord): void {
    record.generation = this.#generation;
    this.#young.add(this.#hashOf(record), record);
  }

  /** Undoes the last calls of `addDirty`, and restores the records. */
  rollBack(saved: readonly SavedRecord[]): void {
    let added = 0;
    // In reverse, because the index can remove only the record that was added last.
    for (const { record, fields } of saved.toReversed()) {
      if (!fields.isDirty) added++;
      if (fields.generation !== this.#generation) {
        this.#young.removeLast(this.#hashOf(record), record);
      }
      record.restore(fields);
    }
    this.#dirty.removeLast(added);
  }

  /** Dirty keys that begin with `prefix`, deleted ones included, in the order of their bytes. */
  dirtyUnder(prefix: string): KeyRecord[] {
    return this.dirtyInAnyOrder(prefix).sort(compareKeys);
  }

  /** The last change of the dirty keys that begin with `prefix`; 0: there is none. */
  lastChangeUnder(prefix: string): number {
    return this.dirtyInAnyOrder(prefix).reduce((last, { revision }) => Math.max(last, revision), 0);
  }

  /** The dirty keys that begin with `prefix`, deleted ones included, not sorted. */
  dirtyInAnyOrder(prefix: string, select: Selection = selectAll): KeyRecord[] {
    const found = this.#dirty.under(prefix, select);
    // Skip a key that has changed again, because it was already found in `#dirty`.
    for (const record of select(sortedUnder(this.#round, prefix, this.#written), ({ isDirty }) => !isDirty))
      found.push(record);
    return this.#dropped === null ? found : found.concat(this.#droppedUnder(prefix, select));
  }

  /** Whether a write-back round is running, or a flush of `changes` changes would reach the limit of dirty keys or changes. */
  hasRoundAfter(changes: number): boolean {
    const { dirtyKeys, dirtyChanges } = this.#limits;
    return (
      this.#round.length > 0 || this.#dirty.length >= dirtyKeys || this.#changes + changes >= dirtyChanges
    );
  }

  /**
   * Writes `rows` keys of the current write-back round to the key table, starting a round if one is due. Called in each
   * flush, with the number of changes since the previous flush. `isForced` starts a round regardless of the limits.
   */
  writeSome(changes: number, rows: number, isForced = false): void {
    this.#changes += changes;
    this.#dirty.sortAhead();
    const { dirtySegments = Number.POSITIVE_INFINITY } = this.#limits;
    if (this.#roundResumesAt !== null) this.#restore();
    else if (this.#round.length === 0) {
      const isDue = isForced || this.#log.lastId - this.writtenSegment >= dirtySegments;
      if (!isDue && !this.hasRoundAfter(0)) return;
      this.#restore();
      this.#beginRound();
    }
    const pace = this.#round.length > LONG_ROUND_KEYS ? LONG_ROUND_PACE : 1;
    const end = Math.min(this.#round.length, this.#written + Math.ceil(pace * rows));
    this.#tables.write(this.#round, this.#written, end);
    this.#written = end;
    if (end === this.#round.length) this.#endRound();
  }

  #hashOf({ keys, keyOffset, keyLength }: KeyRecord): number {
    return this.#hash.of(keys, keyOffset, keyLength);
  }

  #beginRound(): void {
    this.#round = this.#dirty.take();
    for (const record of this.#round) record.isDirty = false;
    this.#changes = 0;
    this.#written = 0;
    this.#roundSegment = this.#log.lastId;
  }

  #endRound(): void {
    this.writtenSegment = this.#roundSegment;
    this.#round = [];
    this.#written = 0;
    if (this.#young.size < 2 * this.#limits.dirtyKeys) return;
    // Start a new cache generation, which evicts the records that are only in `#old`. No unwritten change is lost: all dirty
    // keys are in `#young`, and stay in memory as `#old` until the next round has written them.
    this.#old = this.#young;
    this.#young = new KeyIndex();
    this.#generation++;
  }
}
