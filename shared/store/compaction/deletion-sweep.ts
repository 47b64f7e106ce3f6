import { expiringKey } from "../keys/expiring-key.ts";
import { compareBytes, encodeKey, endOfPrefix } from "../keys/keys.ts";
import type { OpenScans } from "../lists/open-scans.ts";
import type { ExpiryIndex } from "../memory/expiry-index.ts";
import type { KeyCache } from "../memory/key-cache.ts";
import type { KeyRecord } from "../memory/key-record.ts";
import type { KeyTables } from "../tables/key-tables.ts";
import type { RangeTombstones } from "../tables/range-tombstones.ts";
import type { FreedBytes } from "./freed-bytes.ts";

/**
 * The sweep's work budget is counted in written rows. Each search of the key table is charged at least this many, because it
 * takes time even if it finds nothing to write.
 */
const ROWS_PER_SEARCH = 64;
/**
 * If more than `maxWaiting` range tombstones are pending, each flush sweeps this fraction of the excess, so that they cannot
 * pile up.
 */
const PART_BEYOND = 1 / 8;

/**
 * Sweeps range tombstones, which record the deletion of a whole prefix. Each flush marks some of the keys under the prefix
 * as deleted in the key table, until the range tombstone can be removed.
 *
 * A sweep starts only when the table has all changes from before the deletion. Otherwise an older put could be written or
 * replayed after the range tombstone is gone, and would bring its key back.
 */
export class DeletionSweep {
  readonly #pending: RangeTombstones;
  readonly #tables: KeyTables;
  readonly #cache: KeyCache;
  readonly #scans: OpenScans;
  readonly #freed: FreedBytes;
  readonly #expiries: ExpiryIndex;
  readonly #maxWaiting: number;
  /** The position of the current deletion in the oldest batch. */
  #at = 0;
  /** The first unswept key under the current deletion's prefix, or null if its sweep has not begun. */
  #from: Uint8Array | null = null;

  /** `maxWaiting`: see `KeySpaceLimits.deletionsWaiting`. */
  constructor(
    pending: RangeTombstones,
    tables: KeyTables,
    cache: KeyCache,
    scans: OpenScans,
    freed: FreedBytes,
    expiries: ExpiryIndex,
    maxWaiting: number,
  ) {
    this.#freed = freed;
    this.#expiries = expiries;
    this.#pending = pending;
    this.#tables = tables;
    this.#cache = cache;
    this.#scans = scans;
    this.#maxWaiting = maxWaiting;
  }

  /** Whether a range tombstone is ready to sweep. A list read that began before the deletion blocks the sweep until it ends. */
  get isDue(): boolean {
    const batch = this.#pending.oldest;
    return batch !== undefined && this.#scans.oldest >= (batch.deletions[this.#at]?.[1] ?? 0);
  }

  /**
   * Writes about `rows` rows, or more if too many deletions wait, in the transaction of a flush. Returns false if nothing more can
   * be written now.
   */
  writeSome(rows: number): boolean {
    const minRows = PART_BEYOND * (this.#pending.length - this.#maxWaiting) * ROWS_PER_SEARCH;
    for (let left = Math.max(rows, minRows); left > 0;) {
      const batch = this.#pending.oldest;
      if (batch === undefined || batch.segment > this.#cache.writtenSegment) return false;
      const deletion = batch.deletions[this.#at];
      if (deletion === undefined) {
        this.#pending.removeOldest();
        this.#at = 0;
        continue;
      }
      const [prefix, revision] = deletion;
      // Stop while a list read from before the deletion is still running, because it needs these rows unchanged.
      if (this.#scans.oldest < revision) return false;
      left -= Math.max(ROWS_PER_SEARCH, this.#writePage(prefix, revision));
    }
    return true;
  }

  #writePage(prefix: string, revision: number): number {
    const first = encodeKey(prefix, true);
    const end = endOfPrefix(first);
    const page = this.#tables.findPage(this.#from ?? first, end, revision - 1);
    const deleted: KeyRecord[] = [];
    for (const state of page.states) {
      // Skip keys that no prefix deletion up to `revision` covers. Later deletions must not be applied yet, because a list
      // read that began before them may still need their keys.
      if (this.#pending.prefixes.of(state, revision) === 0) continue;
      // Check the cached record too, because it may already be marked deleted or have a newer value.
      const record = this.#cache.recordOf(state);
      const deletedAt = this.#pending.prefixes.of(record, revision);
      if (deletedAt > 0) {
        this.#freed.note(record.keyLength, record.valueLength, null);
        this.#expiries.remove(expiringKey(record));
        record.markDeleted(deletedAt);
      }
      deleted.push(record);
    }
    this.#tables.write(deleted, 0, deleted.length);
    this.#from = page.end;
    if (compareBytes(page.end, end) >= 0) {
      this.#from = null;
      this.#at++;
    }
    return page.states.length;
  }
}
