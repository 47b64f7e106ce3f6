import { FreedBytes } from "../compaction/freed-bytes.ts";
import type { ExpiringKey } from "../keys/expiring-key.ts";
import { expiringKey } from "../keys/expiring-key.ts";
import { extraOf, extraText, valueEntry } from "../keys/key-extra.ts";
import type { KeyHead, KeyState } from "../keys/key-state.ts";
import { isAbsent } from "../keys/key-state.ts";
import { compareKeys, encodeKey } from "../keys/keys.ts";
import { PrefixMap } from "../keys/prefix-map.ts";
import type { OpenScans } from "../lists/open-scans.ts";
import { readParts } from "../lists/scan.ts";
import type { ExpiryIndex } from "../memory/expiry-index.ts";
import type { KeyCache, KeySpaceLimits } from "../memory/key-cache.ts";
import type { KeyRecord, SavedRecord } from "../memory/key-record.ts";
import { UNKNOWN_SUM } from "../memory/key-record.ts";
import { NONE } from "../tables/key-pages.ts";
import type { RowState } from "../tables/key-row.ts";
import type { KeyTables } from "../tables/key-tables.ts";
import type { RangeTombstones } from "../tables/range-tombstones.ts";
import type { FoundKey } from "./deletion-lookups.ts";
import { DeletionLookups } from "./deletion-lookups.ts";

const NO_VALUE = new Uint8Array(0);
/** The cost of reading a record from memory, as a fraction of the cost of reading a table row. */
const ROWS_PER_HELD_RECORD = 1 / 16;

export interface StagedChangesParts {
  readonly tables: KeyTables;
  readonly cache: KeyCache;
  readonly scans: OpenScans;
  readonly deletions: RangeTombstones;
  readonly limits: KeySpaceLimits;
  readonly freed: FreedBytes;
  readonly expiries: ExpiryIndex;
}

/** The changes of the entry that is being applied. They modify the records in place, and can be rolled back. */
export class StagedChanges {
  readonly #parts: StagedChangesParts;
  /** The changed records, each once. */
  #staged: KeyRecord[] = [];
  /** The expiries that the changed records had before the entry. */
  #replaced: (ExpiringKey | null)[] = [];
  /** The changed records' fields from before the entry, or null if the entry cannot be rolled back. */
  #saved: SavedRecord[] | null = null;
  /** The freed bytes without the entry's changes. Valid while `#saved` is set. */
  readonly #savedFreed = new FreedBytes();
  /** The prefixes that this entry has deleted. Any key still under them was put later in the same entry. */
  #emptied = new PrefixMap<string>();
  #puts = 0;
  /** The key table's checksum blocks (key-blocks.ts) that were already verified while applying this entry. */
  readonly #checked = new Set<unknown>();
  /**
   * How many more keys the entry may delete one by one before it must use a range tombstone; null until it first deletes a
   * prefix.
   */
  #left: number | null = null;

  #lookups: DeletionLookups | null = null;

  constructor(parts: StagedChangesParts) {
    this.#parts = parts;
  }

  /** Makes it possible to undo the entry's changes with `rollBack`. */
  keepForRollback(): void {
    this.#saved = [];
    this.#savedFreed.copyFrom(this.#parts.freed);
  }

  /**
   * Marks a record as deleted if a range tombstone covers it. This happens lazily, because creating a range tombstone does
   * not update the records under it.
   */
  applyDeletions(record: KeyRecord): KeyRecord {
    const { deletions, scans } = this.#parts;
    const deletedAt = deletions.prefixes.of(record);
    if (deletedAt === 0) return record;
    if (deletedAt === deletions.stagedAt) this.delete(deletedAt, record);
    else {
      scans.keep(record, deletedAt);
      this.#parts.freed.note(record.keyLength, record.valueLength, null);
      // Count the freed bytes in the rollback copy too. An earlier entry deleted this key, so rolling back the current entry
      // must not undo the count.
      this.#savedFreed.note(record.keyLength, record.valueLength, null);
      this.#parts.expiries.remove(expiringKey(record));
      record.markDeleted(deletedAt);
    }
    return record;
  }

  /** Stages a put. The value is `length` bytes at `offset` in `body`, the body of the entry at `revision`. */
  put(
    revision: number,
    record: KeyRecord,
    body: Uint8Array,
    offset: number,
    length: number,
    flags: number,
    extra: string | null,
  ): void {
    this.#stage(revision, record);
    this.#parts.freed.note(record.keyLength, record.version === 0 ? null : record.valueLength, length);
    if (record.version === 0) record.createRevision = revision;
    record.version++;
    record.valueOffset = offset;
    record.valueLength = length;
    // V8 may hold `flags` as a float. Storing one would give every record a boxed number.
    record.flags = Math.trunc(flags);
    record.extra = extra;
    record.valueSum = UNKNOWN_SUM;
    record.body = body;
    this.#puts++;
  }

  /** Releases a key's lock, and removes its expiry. The value stays in the entry that put it. */
  release(revision: number, record: KeyRecord): void {
    const { lockIndex, exactFlags } = extraOf(record);
    const extra = extraText({ lockIndex, exactFlags, valueRevision: valueEntry(record) });
    this.#stage(revision, record);
    record.version++;
    record.extra = extra;
  }

  /** Returns a copy of a key's state, including staged changes, or null if the key is absent. */
  present(key: string): KeyState | null {
    this.#parts.tables.values.countRows(1);
    const record = this.#parts.cache.find(key);
    return this.#isPresent(record) ? record.snapshot() : null;
  }

  /** Like `present`, but returns the live record instead of a copy. Later changes to the key mutate the result. */
  presentRecord(key: string): KeyRecord | null {
    const record = this.#parts.cache.find(key);
    this.#parts.tables.values.countRows(record.generation === 0 ? 1 : ROWS_PER_HELD_RECORD);
    return this.#isPresent(record) ? record : null;
  }

  delete(revision: number, record: KeyRecord): void {
    this.#stage(revision, record);
    if (record.version > 0) this.#parts.freed.note(record.keyLength, record.valueLength, null);
    record.markDeleted(revision);
    record.body = NO_VALUE;
  }

  /** Returns the prefix lookups that `lookUp` has started for the entry at `revision`, or null if there are none. */
  lookupsFor(revision: number): DeletionLookups | null {
    return this.#lookups?.revision === revision ? this.#lookups : null;
  }

  /** Prepares look-ups of the keys under prefixes that entry `revision` will delete. */
  lookUp(revision: number, prefixes: readonly string[]): DeletionLookups {
    this.#lookups = new DeletionLookups(revision, prefixes, (some) => {
      const rows = this.#firstRows(some);
      return some.map((prefix, at) => this.#findUnder(prefix, 1, rows[at] ?? null)[0] ?? null);
    });
    return this.#lookups;
  }

  /** The most keys that one entry's prefix deletions remove one by one. */
  get maxDeletedKeys(): number {
    return this.#parts.limits.deletedKeys;
  }

  /**
   * Deletes all keys that begin with `prefix`. Returns whether there was any. Up to a limit they are deleted one by one. If
   * there are more, a range tombstone deletes the rest.
   */
  deleteUnder(revision: number, prefix: string): boolean {
    const { cache, deletions } = this.#parts;
    if (this.#emptied.hasPrefixOf(prefix)) return this.#deletePuts(revision, prefix);
    this.#emptied.set(prefix, prefix);
    const known = this.lookupsFor(revision)?.get(prefix);
    if (known === null) return this.#deletePuts(revision, prefix);
    // If the advance lookup found a key under the prefix, a range tombstone can delete the prefix without another search.
    // Check that the key is still present, because an earlier operation of this entry may have deleted it.
    const first = known && cache.recordOf(known);
    if (first !== undefined && this.#isPresent(first)) {
      deletions.stage(prefix, revision);
      this.delete(revision, first);
      this.#deletePuts(revision, prefix);
      return true;
    }
    // Delete keys one by one up to the entry's limit, and the rest with a range tombstone. At least one key is always
    // deleted individually: a query for the last change under `a/` sees that key's tombstone, but not a range tombstone for
    // `a/b/`.
    const left = this.#left ?? this.maxDeletedKeys;
    const found = this.#findUnder(prefix, left + 1);
    const areMore = found.length > left;
    if (areMore) {
      found.length = Math.max(1, left);
      deletions.stage(prefix, revision);
    }
    for (const state of found) this.delete(revision, cache.recordOf(state));
    if (areMore) this.#deletePuts(revision, prefix);
    this.#left = Math.max(0, left - found.length);
    return found.length > 0;
  }

  /** Deletes the keys under `prefix` that were put earlier in the current entry. Returns whether there were any. */
  #deletePuts(revision: number, prefix: string): boolean {
    if (this.#puts === 0) return false;
    const found = this.#staged.filter((record) => record.version > 0 && record.key.startsWith(prefix));
    for (const record of found) this.delete(revision, record);
    return found.length > 0;
  }

  #isPresent(state: KeyHead & { readonly key: string }): boolean {
    return !isAbsent(state) && this.#parts.deletions.prefixes.of(state) === 0;
  }

  #firstRows(prefixes: readonly string[]): (RowState | null)[] {
    const encoded = prefixes.map((prefix) => encodeKey(prefix, true));
    return this.#parts.tables.findFirst(encoded, this.#checked);
  }

  /**
   * Returns up to about `atMost` present keys under `prefix`, not necessarily the first ones. `row` is the key table's first
   * live row under the prefix. Optimised for prefixes with few or no keys, because one entry may delete thousands of those.
   */
  #findUnder(prefix: string, atMost: number, row = this.#firstRows([prefix])[0] ?? null): FoundKey[] {
    const { tables, cache } = this.#parts;
    if (row !== null && atMost === 1) {
      const record = cache.recordOf(row);
      if (this.#isPresent(record)) return [record];
    }
    // Fetch the dirty keys unsorted. There may be tens of thousands, and the early return below sorts only those that it
    // returns.
    const newest = cache.dirtyInAnyOrder(prefix);
    const present = newest.filter((one) => this.#isPresent(one));
    if (row === null || present.length >= atMost) return present.slice(0, atMost).sort(compareKeys);
    newest.sort(compareKeys);
    const found: FoundKey[] = [];
    const first = encodeKey(prefix, true);
    for (const { states } of readParts<FoundKey>(tables, first, NONE, newest, (rows) => rows)) {
      for (const state of states) if (this.#isPresent(state)) found.push(state);
      if (found.length >= atMost) break;
    }
    return found;
  }

  /** Returns the changed records, takes their former expiries out of the index, and resets this object for the next entry. */
  take(): KeyRecord[] {
    const changed = this.#staged;
    if (this.#replaced.length > 0) for (const former of this.#replaced) this.#parts.expiries.remove(former);
    this.#reset();
    return changed;
  }

  /** Undoes all changes since `keepForRollback`, and resets this object for the next entry. */
  rollBack(): void {
    this.#parts.cache.rollBack(this.#saved ?? []);
    this.#parts.deletions.rollback();
    if (this.#saved !== null) this.#parts.freed.copyFrom(this.#savedFreed);
    this.#reset();
  }

  #reset(): void {
    this.#saved = null;
    this.#lookups = null;
    if (this.#staged.length > 0) this.#staged = [];
    if (this.#replaced.length > 0) this.#replaced = [];
    if (!this.#emptied.isEmpty) this.#emptied = new PrefixMap();
    this.#puts = 0;
    if (this.#checked.size > 0) this.#checked.clear();
    this.#left = null;
  }

  /** Marks a record as changed. Several changes of a key within one entry count as one change. */
  #stage(revision: number, record: KeyRecord): void {
    if (record.revision === revision) return;
    const { scans, cache } = this.#parts;
    if (!scans.isEmpty) scans.keep(record);
    this.#saved?.push(record.save());
    if (record.extra !== null) this.#replaced.push(expiringKey(record));
    record.previousRevision = record.revision;
    record.revision = revision;
    this.#staged.push(record);
    cache.addDirty(record);
  }
}
