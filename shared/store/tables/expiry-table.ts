import { crc32c } from "../../storage/crc32c.ts";
import { damaged, readable } from "../../storage/entry-row.ts";
import type { SqlBinding, SqlStorage } from "../../storage/port.ts";
import { deleteSome } from "../../storage/table-pages.ts";
import { hasTable } from "../../storage/table-schema.ts";
import { decodeKey } from "../keys/bytes.ts";
import type { ExpiringKey } from "../keys/expiring-key.ts";
import { encodeKey } from "../keys/keys.ts";

export const EXPIRY_TABLE = "raft_expiries";

/** The primary key is the only index, because a Durable Object bills each index of a written row as another row. */
const TABLE = `
  CREATE TABLE ${EXPIRY_TABLE} (
    expires_at INTEGER NOT NULL, revision INTEGER NOT NULL, key BLOB NOT NULL, checksum INTEGER NOT NULL,
    PRIMARY KEY (expires_at, revision, key)
  ) WITHOUT ROWID`;
const READ = `
  SELECT expires_at, revision, key, checksum FROM ${EXPIRY_TABLE}
  WHERE (expires_at, revision, key) > (?, ?, ?) AND expires_at <= ? ORDER BY expires_at, revision, key LIMIT ?`;
const DELETE = `DELETE FROM ${EXPIRY_TABLE} WHERE expires_at = ? AND revision = ? AND key = ?`;
/** The number of rows that fit into one INSERT, given the storage port's limit of 100 bindings. */
const ROWS_PER_INSERT = 25;
const INSERT = `INSERT INTO ${EXPIRY_TABLE} (expires_at, revision, key, checksum) VALUES `;
const INSERT_ONE = `${INSERT}(?,?,?,?)`;
const INSERT_MANY = INSERT + Array(ROWS_PER_INSERT).fill("(?,?,?,?)").join(",");

type ExpiryRow = Record<"expires_at" | "revision" | "checksum", number> & { key: ArrayBuffer };

/** A row that was read and verified. */
export interface StoredExpiry extends ExpiringKey {
  readonly checksum: number;
}

/** A position in the table just before all rows with this expiry time. */
export function before(expiresAt: number): ExpiringKey {
  return { expiresAt, revision: 0, key: "" };
}

/**
 * The expiring keys, sorted by expiry time. The table only repeats what the keys' states say, so snapshots and backups
 * leave it out. It is created with its first row, so a store without expiries keeps the tables of older releases.
 */
export class ExpiryTable {
  readonly #sql: SqlStorage;
  #exists: boolean;

  constructor(sql: SqlStorage) {
    this.#sql = sql;
    this.#exists = hasTable(sql, EXPIRY_TABLE);
  }

  static erase(sql: SqlStorage): void {
    sql.exec(`DROP TABLE IF EXISTS ${EXPIRY_TABLE}`);
  }

  get exists(): boolean {
    return this.#exists;
  }

  /** Returns the first `limit` rows after the position `after` that expire at or before `upTo`. Throws `storage-damaged`. */
  read(after: ExpiringKey, limit: number, upTo: number = Number.MAX_SAFE_INTEGER): StoredExpiry[] {
    if (!this.#exists) return [];
    const from = [after.expiresAt, after.revision, encodeKey(after.key, true)];
    return readable(EXPIRY_TABLE, `rows from expires_at=${after.expiresAt} on`, () =>
      this.#sql
        .exec<ExpiryRow>(READ, ...from, upTo, limit)
        .toArray()
        .map(verified),
    );
  }

  /** Adds rows, in the caller's transaction. */
  insert(keys: readonly ExpiringKey[]): void {
    if (keys.length === 0) return;
    if (!this.#exists) this.#sql.exec(TABLE);
    this.#exists = true;
    for (let first = 0; first < keys.length;) {
      const count = keys.length - first >= ROWS_PER_INSERT ? ROWS_PER_INSERT : 1;
      const bindings: SqlBinding[] = [];
      for (const { expiresAt, revision, key } of keys.slice(first, first + count)) {
        const bytes = encodeKey(key);
        bindings.push(expiresAt, revision, bytes, expiryChecksum(expiresAt, revision, bytes));
      }
      this.#sql.exec(count === 1 ? INSERT_ONE : INSERT_MANY, ...bindings);
      first += count;
    }
  }

  /** Removes a row if it is there, in the caller's transaction. */
  delete({ expiresAt, revision, key }: ExpiringKey): void {
    if (this.#exists) this.#sql.exec(DELETE, expiresAt, revision, encodeKey(key));
  }

  /** Removes some rows of a table that exists, in the caller's transaction. Returns false if it was empty. */
  deleteSome(): boolean {
    return deleteSome(this.#sql, EXPIRY_TABLE);
  }
}

const numbers = new Uint8Array(2 * 8);
const numbersView = new DataView(numbers.buffer);

/** CRC-32C of a row's other columns. */
export function expiryChecksum(expiresAt: number, revision: number, key: Uint8Array): number {
  numbersView.setFloat64(0, expiresAt, true);
  numbersView.setFloat64(8, revision, true);
  return crc32c(key, crc32c(numbers));
}

function verified({ expires_at: expiresAt, revision, key, checksum }: ExpiryRow): StoredExpiry {
  const bytes = typeof key === "object" ? new Uint8Array(key) : null;
  if (bytes === null || expiryChecksum(expiresAt, revision, bytes) !== checksum)
    throw damaged(EXPIRY_TABLE, `expires_at=${expiresAt}`, "its columns do not match their checksum");
  return { key: decodeKey(bytes), revision, expiresAt, checksum };
}
