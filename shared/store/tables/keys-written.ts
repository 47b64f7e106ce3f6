import { damaged, rowChecksum } from "../../storage/entry-row.ts";
import type { SqlStorage } from "../../storage/port.ts";

/** Row counts and checksums of the store's tables, as of the last transaction that wrote to them. */
export interface TableSums {
  /** Id of the newest segment of changes; 0: there is none. */
  readonly lastSegment: number;
  /** The number of rows in the key table, and their sum (key-row.ts). */
  readonly keyRows: number;
  readonly keySum: number;
  /** The number of rows in the table of range tombstones. */
  readonly deletionRows: number;
}

const NOTHING: TableSums = { lastSegment: 0, keyRows: 0, keySum: 0, deletionRows: 0 };

const TABLE = `
  CREATE TABLE IF NOT EXISTS keys_written (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    segment INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    last_segment INTEGER,
    key_rows INTEGER,
    key_sum INTEGER,
    deletion_rows INTEGER,
    sums_checksum INTEGER,
    forgotten INTEGER
  )`;
const DEFINITION = "SELECT sql FROM sqlite_master WHERE name = 'keys_written'";
/** The columns that were added after release 0.1. */
const ADDED = ["last_segment", "key_rows", "key_sum", "deletion_rows", "sums_checksum", "forgotten"];
const READ = `SELECT segment, checksum, ${ADDED} FROM keys_written`;
const ANY_SEGMENT = "SELECT 1 AS found FROM change_segments LIMIT 1";
const WRITE = `
  INSERT OR REPLACE INTO keys_written (id, segment, checksum, ${ADDED}) VALUES (1, ?, ?, ?, ?, ?, ?, ?, ?)`;

type KeysWrittenRow = Record<"segment" | "checksum", number> &
  Record<
    "last_segment" | "key_rows" | "key_sum" | "deletion_rows" | "sums_checksum" | "forgotten",
    number | null
  >;

/** How up to date the key table is. */
export interface Written {
  /** The newest change log segment whose changes are all in the key table; 0 if there is none. */
  readonly segment: number;
  /** See `TombstoneGc.upTo`. */
  readonly forgotten: number;
}

/**
 * One row with three facts: up to which segment of changes the key table is complete, up to which entry tombstones are
 * removed, and the sums over the store's tables. The sums show a missing row, which the checksums of the other rows cannot.
 */
export class KeysWritten {
  readonly #sql: SqlStorage;
  #saved = "";

  /** Creates the table if it is missing, in the caller's transaction. */
  constructor(sql: SqlStorage) {
    this.#sql = sql;
    sql.exec(TABLE);
    const { sql: definition } = sql.exec<{ sql: string }>(DEFINITION).one();
    for (const column of ADDED) {
      if (!definition.includes(column)) sql.exec(`ALTER TABLE keys_written ADD COLUMN ${column} INTEGER`);
    }
  }

  /**
   * Reads and verifies the row, or throws `storage-damaged`. `isKept` is false if an older release has changed the tables
   * without updating the sums; `sums` is then null.
   */
  read(isKept: boolean): Written & { readonly sums: TableSums | null } {
    const [row] = this.#sql.exec<KeysWrittenRow>(READ).toArray();
    if (row === undefined) {
      const isFirst = this.#sql.exec(ANY_SEGMENT).toArray().length === 0;
      if (isKept && !isFirst) throw damaged("keys_written", "id=1", "the row is missing");
      return { segment: 0, forgotten: 0, sums: isKept ? NOTHING : null };
    }
    const { segment, last_segment: lastSegment, key_rows: keyRows, key_sum: keySum } = row;
    const { deletion_rows: deletionRows } = row;
    const written = { segment, forgotten: row.forgotten ?? 0 };
    if (writtenChecksum(written) !== row.checksum) {
      throw damaged("keys_written", "id=1", "its segment does not match its checksum");
    }
    if (!isKept) return { ...written, sums: null };
    const sums = [lastSegment, keyRows, keySum, deletionRows];
    if (sums.includes(null) || rowChecksum(segment, ...sums) !== row.sums_checksum) {
      throw damaged("keys_written", "id=1", "its sums do not match their checksum");
    }
    return { ...written, sums: { lastSegment, keyRows, keySum, deletionRows } as TableSums };
  }

  /**
   * Writes the row if it has changed. Call it in the transaction that changes the store's tables, so that the sums still
   * match them after a crash.
   */
  save(written: Written, { lastSegment, keyRows, keySum, deletionRows }: TableSums): void {
    const { segment, forgotten } = written;
    const sums = [lastSegment, keyRows, keySum, deletionRows];
    const columns = [segment, forgotten, ...sums].join(" ");
    if (columns === this.#saved) return;
    const checksums = [writtenChecksum(written), rowChecksum(segment, ...sums)] as const;
    this.#sql.exec(WRITE, segment, checksums[0], ...sums, checksums[1], forgotten);
    this.#saved = columns;
  }
}

/**
 * Returns the checksum of the `keys_written` row. `forgotten` is omitted while it is 0, so that older releases, which
 * checksum only `segment`, can still open the tables. Once a tombstone has been removed, they cannot.
 */
export function writtenChecksum({ segment, forgotten }: Written): number {
  return forgotten === 0 ? rowChecksum(segment) : rowChecksum(segment, forgotten);
}
