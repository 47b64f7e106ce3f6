import { AFTER_ALL_KEYS, compareBytes } from "../keys/keys.ts";
import type { OpenScans } from "../lists/open-scans.ts";
import type { KeyCache } from "../memory/key-cache.ts";
import type { ChangeLog } from "../tables/change-log.ts";
import { NO_ROW } from "../tables/key-row.ts";
import type { KeyTables } from "../tables/key-tables.ts";

/**
 * How many rows to scan for tombstones, per change just written. Each change can add a row, so with fewer the table could
 * grow faster than it is scanned.
 */
const ROWS_PER_CHANGE = 4;
/** The bounds on the rows that one `removeSome` call scans. `MIN_ROWS` take about a millisecond. */
const MIN_ROWS = 512;
const MAX_ROWS = 2048;
/** The smallest fraction of tombstones among the rows that justifies a scan of the whole table. */
const MIN_SHARE = 1 / 64;

/**
 * Removes tombstones, the rows of deleted keys, so that the table's size follows the number of present keys.
 *
 * Blocking reads need tombstones to see that a key was deleted after their index. A read with an index below `upTo` could
 * miss a removed tombstone, so it returns at once, with an index of at least `upTo`. The node knows every deletion after
 * that index. This holds on each node by itself, so nodes remove tombstones independently, and a client may still switch
 * between them.
 */
export class TombstoneGc {
  /** Tombstones up to this index may have been removed; 0 if none was. Never above the index of the last written change. */
  upTo: number;
  readonly #tables: KeyTables;
  readonly #log: ChangeLog;
  readonly #cache: KeyCache;
  readonly #scans: OpenScans;
  /** The key at which the next `removeSome` call resumes its scan. */
  #from: Uint8Array = new Uint8Array(0);

  constructor(tables: KeyTables, log: ChangeLog, cache: KeyCache, scans: OpenScans, upTo: number) {
    this.#tables = tables;
    this.#log = log;
    this.#cache = cache;
    this.#scans = scans;
    this.upTo = upTo;
  }

  /**
   * Removes some tombstones of deletions up to index `upTo`, in the caller's transaction, which must also save `this.upTo`.
   * `changes` is the number of changes just written. Returns whether the end of the table was reached.
   */
  removeSome(upTo: number, changes: number): boolean {
    const { deletedRows, blocks } = this.#tables;
    if (this.#from.length === 0 && deletedRows < MIN_SHARE * blocks.rows) return true;
    // Keep tombstones newer than the oldest running list read. That read must still show keys that were deleted after it
    // began, and it finds them only through their rows. Future list reads begin after `upTo`.
    this.upTo = Math.max(this.upTo, Math.min(upTo, this.#log.lastWritten, this.#scans.oldest));
    for (let left = Math.min(MAX_ROWS, Math.max(MIN_ROWS, ROWS_PER_CHANGE * changes)); left > 0;) {
      const { rows, removed, end } = this.#tables.removeDeleted(this.#from, this.upTo);
      for (const row of removed) this.#cache.noteRow(row, NO_ROW);
      left -= rows.length;
      this.#from = end;
      if (compareBytes(end, AFTER_ALL_KEYS) < 0) continue;
      this.#from = new Uint8Array(0);
      return true;
    }
    return false;
  }
}
