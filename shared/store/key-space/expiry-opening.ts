import { damaged } from "../../storage/entry-row.ts";
import type { DurableStorage } from "../../storage/port.ts";
import { decodeKey } from "../keys/bytes.ts";
import type { ExpiringKey } from "../keys/expiring-key.ts";
import { byExpiryTime, expiringKey } from "../keys/expiring-key.ts";
import type { PrefixDeletions } from "../keys/prefix-deletions.ts";
import { isDeleted } from "../memory/expiry-index.ts";
import type { KeyCache } from "../memory/key-cache.ts";
import type { KeyRecord } from "../memory/key-record.ts";
import { before, EXPIRY_TABLE, ExpiryTable, expiryChecksum } from "../tables/expiry-table.ts";
import type { KeyRow } from "../tables/key-row.ts";
import { keyOf, sumProblem } from "../tables/key-row.ts";
import type { KeyTables } from "../tables/key-tables.ts";

const ROWS_PER_STEP = 512;
/**
 * A rebuild sorts this many keys before it writes them. Keys come in the order of their names, and unsorted each would
 * rewrite another page of the table.
 */
const SORTED_KEYS = 32_768;
/** The steps of a rebuild between two syncs. A sync lets the storage truncate its write-ahead log. */
const STEPS_PER_SYNC = 16;

/** The number of some rows, and the sum of their checksums. */
class Tally {
  rows = 0;
  sum = 0;

  add(checksum: number): void {
    this.rows++;
    this.sum = (this.sum + checksum) % 2 ** 48;
  }
}

/**
 * Opens the table of expiries while the store opens. The table needs no stored sum, because a start reads all keys anyway,
 * and they say which rows it must have. First pass the rows of the key table to `noteRow`, then run `verify` or `rebuild`.
 */
export class ExpiryOpening {
  readonly #storage: DurableStorage;
  readonly #table: ExpiryTable;
  readonly #keys: KeyTables;
  readonly #cache: KeyCache;
  readonly #deletions: PrefixDeletions;
  readonly #expected = new Tally();
  #steps = 0;

  /** `cache` must hold the changes that the key table lacks, and no other keys. */
  constructor(storage: DurableStorage, keys: KeyTables, cache: KeyCache, deletions: PrefixDeletions) {
    this.#storage = storage;
    this.#table = new ExpiryTable(storage.sql);
    this.#keys = keys;
    this.#cache = cache;
    this.#deletions = deletions;
  }

  noteRow(row: KeyRow): void {
    const found = this.#ofRow(row);
    if (found !== null) this.#expected.add(expiryChecksum(found.expiresAt, found.revision, keyOf(row)));
  }

  /** Throws `storage-damaged` unless the table's live rows are exactly the keys that expire. */
  *verify(): Generator<void, ExpiryTable> {
    const expected = this.#expected;
    for (const records of this.#changed()) {
      for (const record of records) {
        const found = this.#live(record);
        if (found !== null) expected.add(expiryChecksum(found.expiresAt, found.revision, record.keyBytes));
      }
      yield;
    }
    const found = new Tally();
    for (let after = before(0); ; yield) {
      const rows = this.#table.read(after, ROWS_PER_STEP);
      for (const row of rows) if (!isDeleted(this.#deletions, row)) found.add(row.checksum);
      if (rows.length < ROWS_PER_STEP) break;
      after = rows.at(-1)!;
    }
    if (found.rows === expected.rows && found.sum === expected.sum) return this.#table;
    throw damaged(EXPIRY_TABLE, "all rows", sumProblem(expected.rows, found.rows));
  }

  /** Fills the table anew, after a snapshot or a backup has replaced the keys. After a crash it starts over. */
  *rebuild(): Generator<void, ExpiryTable> {
    const table = this.#table;
    while (table.exists && this.#write(() => table.deleteSome())) yield;
    const unwritten: ExpiringKey[] = [];
    for (const page of this.#pages()) {
      for (const found of page) if (found !== null) unwritten.push(found);
      if (unwritten.length >= SORTED_KEYS) yield* this.#insert(unwritten.splice(0));
      yield;
    }
    yield* this.#insert(unwritten);
    return table;
  }

  *#insert(keys: ExpiringKey[]): Generator<void, void> {
    keys.sort(byExpiryTime);
    for (let first = 0; first < keys.length; first += ROWS_PER_STEP) {
      this.#write(() => this.#table.insert(keys.slice(first, first + ROWS_PER_STEP)));
      yield;
    }
  }

  #write<Result>(work: () => Result): Result {
    // The error can be ignored here, because the final sync of the startup then fails too.
    if (++this.#steps % STEPS_PER_SYNC === 0) this.#storage.sync().catch(() => undefined);
    return this.#storage.transactionSync(work);
  }

  *#pages(): Generator<(ExpiringKey | null)[], void> {
    for (const records of this.#changed()) yield records.map((record) => this.#live(record));
    if (this.#expected.rows === 0) return;
    for (const rows of this.#keys.presentRows()) yield rows.map((row) => this.#ofRow(row));
  }

  /** Yields the keys that may expire and are newer than the key table, page by page. */
  *#changed(): Generator<KeyRecord[], void> {
    const records = this.#cache.dirtyInAnyOrder("").filter(({ extra }) => extra !== null);
    for (let at = 0; at < records.length; at += ROWS_PER_STEP) yield records.slice(at, at + ROWS_PER_STEP);
  }

  /** The expiry in a row of the key table; null if it has none, or if the key has a newer state. */
  #ofRow(row: KeyRow): ExpiringKey | null {
    if (row.extra === null) return null;
    const key = decodeKey(row.keys, row.keyOffset, row.keyLength);
    if (this.#cache.findCached(key) !== undefined) return null;
    return this.#live({ key, revision: row.revision, extra: row.extra });
  }

  #live(state: Parameters<typeof expiringKey>[0]): ExpiringKey | null {
    const found = expiringKey(state);
    return found === null || isDeleted(this.#deletions, found) ? null : found;
  }
}
