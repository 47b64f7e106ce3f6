import type { NeededEntries } from "../../storage/log-sweep.ts";
import { DeletionSweep } from "../compaction/deletion-sweep.ts";
import type { FreedBytes } from "../compaction/freed-bytes.ts";
import { findNeededEntries } from "../compaction/needed-entries.ts";
import type { TombstoneGc } from "../compaction/tombstone-gc.ts";
import type { OpenScans } from "../lists/open-scans.ts";
import type { ExpiryIndex } from "../memory/expiry-index.ts";
import type { KeyCache, KeySpaceLimits } from "../memory/key-cache.ts";
import type { StateCopies } from "../snapshot/state-copies.ts";
import type { ChangeLog } from "../tables/change-log.ts";
import type { KeyTables } from "../tables/key-tables.ts";
import type { KeysWritten } from "../tables/keys-written.ts";
import type { RangeTombstones } from "../tables/range-tombstones.ts";

/**
 * The fraction of the backlog of key table rows that one flush writes. An entry with thousands of changes is thus written
 * over several flushes, and does not block the event loop for long.
 */
const PART_PER_FLUSH = 1 / 4;
/** A flush writes more rows than this only if it has as many changes, which the node limits (`isFlushFull`). */
const MAX_PART_ROWS = 4096;

/**
 * The smallest log entry that compaction trims to its live values. Trimming a smaller entry would save less than the row's
 * own overhead.
 */
const DEFAULT_TRIMMED_BYTES = 256;
/**
 * Compaction trims a log entry to its live values when at most this fraction of it is still needed. `LIVE_SHARE_FOR_SPACE`
 * applies when the node must free disk space.
 */
const LIVE_SHARE = 1 / 2;
const LIVE_SHARE_FOR_SPACE = 15 / 16;

interface MaintenanceParts {
  readonly tables: KeyTables;
  readonly log: ChangeLog;
  readonly cache: KeyCache;
  readonly written: KeysWritten;
  readonly deletions: RangeTombstones;
  readonly expiries: ExpiryIndex;
  readonly limits: KeySpaceLimits;
  readonly scans: OpenScans;
  readonly tombstoneGc: TombstoneGc;
  readonly copies: StateCopies;
  readonly freed: FreedBytes;
  /** Returns `KeySpace.lastChange`. */
  readonly lastChange: () => number;
}

/**
 * Brings the key table up to date with the change log, and frees the space of old values and deleted keys. It changes no
 * key's value. The table is written in the order of keys and behind the change log, so that a key that changes often is
 * written once. This is the store's `Reclaimer`.
 */
export class TableMaintenance {
  /** The number of changes for which no flush has written a row to the key table yet. */
  backlog = 0;
  readonly #tables: KeyTables;
  readonly #log: ChangeLog;
  readonly #cache: KeyCache;
  readonly #written: KeysWritten;
  readonly #deletions: RangeTombstones;
  readonly #expiries: ExpiryIndex;
  readonly #limits: KeySpaceLimits;
  readonly #scans: OpenScans;
  readonly #tombstoneGc: TombstoneGc;
  readonly #copies: StateCopies;
  readonly #freed: FreedBytes;
  readonly #lastChange: () => number;
  readonly #sweep: DeletionSweep;
  /**
   * Set to the store's revision if older list reads were running when a compaction began, since they keep deleted values on
   * disk. Once all lists from before this revision have ended, `freedBytes` calls for another compaction. Otherwise null.
   */
  #listedBefore: number | null = null;
  /** The next call of `neededEntries` belongs to a compaction that must free disk space. */
  #wantsSpace = false;
  /**
   * The number of changes in the last flush. The next `compactStep` scans for tombstones in proportion to it, and resets it
   * to 0.
   */
  #justFlushed = 0;

  constructor(parts: MaintenanceParts) {
    const { tables, cache, deletions, expiries, limits, scans, freed } = parts;
    this.#tables = tables;
    this.#log = parts.log;
    this.#cache = cache;
    this.#written = parts.written;
    this.#deletions = deletions;
    this.#expiries = expiries;
    this.#limits = limits;
    this.#scans = scans;
    this.#tombstoneGc = parts.tombstoneGc;
    this.#copies = parts.copies;
    this.#freed = freed;
    this.#lastChange = parts.lastChange;
    this.#sweep = new DeletionSweep(
      deletions,
      tables,
      cache,
      scans,
      freed,
      expiries,
      limits.deletionsWaiting,
    );
  }

  /** Writes a part of the backlog to the key table, in the transaction of a flush that has just logged `changes` changes. */
  writeSome(changes: number): void {
    // On average a flush must write one row per change. Otherwise the dirty keys and the unswept range tombstones would grow
    // without limit.
    this.backlog += changes;
    this.#justFlushed = changes;
    const part = Math.min(Math.ceil(PART_PER_FLUSH * this.backlog), Math.max(MAX_PART_ROWS, changes));
    const rows = Math.max(this.#limits.keysPerFlush, part);
    this.backlog = Math.max(0, this.backlog - rows);
    this.#cache.writeSome(changes, rows);
    if (!this.#copies.areOpen) {
      if (this.#deletions.areSupported) this.#log.removeSome(this.#cache.writtenSegment);
      this.#sweep.writeSome(rows);
    }
    this.#expiries.write();
    this.saveSums();
  }

  /**
   * Finds the log entries that compaction must keep (see `findNeededEntries`). Entries up to `trimsUpTo` may be trimmed to
   * their live values.
   */
  neededEntries(trimsUpTo = 0): Generator<void, NeededEntries> {
    const minBytes = this.#limits.trimmedBytes ?? DEFAULT_TRIMMED_BYTES;
    const liveShare = this.#wantsSpace ? LIVE_SHARE_FOR_SPACE : LIVE_SHARE;
    this.#wantsSpace = false;
    const trimming = trimsUpTo === 0 ? null : { upTo: trimsUpTo, minBytes, liveShare };
    return findNeededEntries(this.#tables, this.#cache, this.#scans, this.#lastChange(), trimming);
  }

  /**
   * Returns about how many bytes a compaction would free (see `Reclaimer.freedBytes`). Returns Infinity if that is unknown,
   * for example while the keys under a deleted prefix have not been visited and counted yet.
   */
  get freedBytes(): number {
    const isReleasedByLists = this.#listedBefore !== null && this.#scans.oldest >= this.#listedBefore;
    return this.#sweep.isDue || isReleasedByLists ? Number.POSITIVE_INFINITY : this.#freed.bytes;
  }

  /** See `Reclaimer.recount`. */
  recount(): void {
    const { oldest } = this.#scans;
    if (oldest >= (this.#listedBefore ?? 0)) this.#listedBefore = null;
    if (this.#freed.bytes > 0 && oldest < this.#lastChange()) this.#listedBefore = this.#lastChange();
    this.#freed.bytes = this.#freed.late;
    this.#wantsSpace = true;
  }

  /**
   * Prepares a compaction by bringing the key table up to date (see `Reclaimer.release`). An outdated row still points to
   * its old value's log entry, so compaction would keep that entry. Flushes update the table only as new changes arrive, so
   * an idle store would never catch up by itself.
   */
  *release(): Generator<void, void> {
    const segment = this.#log.lastId;
    const upTo = this.#lastChange();
    const rows = this.#limits.keysPerFlush;
    this.#freed.late = 0;
    while (this.#cache.writtenSegment < segment) {
      this.#cache.writeSome(0, rows, true);
      this.#expiries.write();
      this.saveSums();
      yield;
    }
    while (!this.#copies.areOpen && (this.#deletions.oldest?.segment ?? segment + 1) <= segment) {
      const { late } = this.#freed;
      const hasMore = this.#sweep.writeSome(rows);
      this.#freed.late = late;
      this.#expiries.write();
      this.saveSums();
      yield;
      if (!hasMore) break;
    }
    while (!this.compactStep(upTo)) yield;
  }

  /**
   * Removes some of the tombstones of deletions up to entry `upTo`, in the caller's transaction. Returns whether
   * nothing more can be removed now.
   */
  compactStep(upTo: number): boolean {
    if (this.#copies.areOpen || !this.#deletions.areSupported) return true;
    // Normally flushes remove old change log segments. Do it here too, for data from release 0.1, which kept all segments:
    // if the cluster gets no writes after the upgrade, no flush would ever remove them.
    if (this.#log.removeSome(this.#cache.writtenSegment)) return false;
    const isAll = this.#tombstoneGc.removeSome(upTo, this.#justFlushed);
    this.#justFlushed = 0;
    this.saveSums();
    return isAll;
  }

  /** Stores how far the key table is written, and the sums that the next start verifies. */
  saveSums(): void {
    const { rows: keyRows, sum: keySum } = this.#tables.blocks;
    const sums = { lastSegment: this.#log.lastId, keyRows, keySum, deletionRows: this.#deletions.rows };
    this.#written.save({ segment: this.#cache.writtenSegment, forgotten: this.#tombstoneGc.upTo }, sums);
  }
}
