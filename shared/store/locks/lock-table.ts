import { damaged, readable, rowChecksum } from "../../storage/entry-row.ts";
import type { SqlStorage } from "../../storage/port.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import { readTable } from "../../storage/table-rows.ts";
import { quote } from "../keys/quote.ts";

export const LOCKS = { table: "key_locks", columns: ["name", "value", "checksum"], first: "", together: 512 };

const TABLE = `
  CREATE TABLE key_locks (name TEXT PRIMARY KEY, value TEXT NOT NULL, checksum INTEGER NOT NULL) WITHOUT ROWID`;
const EXISTS = "SELECT name FROM sqlite_master WHERE name = 'key_locks'";
const PUT = "INSERT OR REPLACE INTO key_locks (name, value, checksum) VALUES (?, ?, ?)";
const DELETE = "DELETE FROM key_locks WHERE name = ?";
/** The name of the row that holds the sum of all other rows' checksums, to detect a missing row. This row always exists. */
const SUM = "sum";

type LockRow = readonly [name: string, value: string, checksum: number];

/** Stores sessions and their locks as rows of name and text (lock-sessions.ts). Changes stay in memory until `flush`. */
export class LockTable {
  readonly #sql: SqlStorage;
  /** The rows of the table, so that `copy` needs no query. */
  readonly #written = new Map<string, LockRow>();
  /** The unflushed changes by row name. null marks a row to delete. */
  readonly #changed = new Map<string, string | null>();
  #sum = 0;

  /** Creates the table if it is missing, in the caller's transaction. */
  constructor(sql: SqlStorage) {
    this.#sql = sql;
    if (sql.exec(EXISTS).toArray().length > 0) return;
    sql.exec(TABLE);
    this.#put(SUM, "0");
  }

  /** Verifies all rows in steps, and passes them to `each`. Throws `storage-damaged`. */
  *opening(each: (name: string, value: string) => void): Generator<void, void> {
    const pages = readTable(this.#sql, LOCKS);
    for (;;) {
      const page = readable("key_locks", "some row", () => pages.next());
      if (page.done) break;
      for (const row of page.value.rows as LockRow[]) {
        const [name, value, checksum] = row;
        if (rowChecksum(name, value) !== checksum)
          throw damaged(
            "key_locks",
            `name=${quote(String(name))}`,
            "its columns do not match their checksum",
          );
        this.#written.set(name, row);
        if (name === SUM) continue;
        this.#sum += checksum;
        each(name, value);
      }
      yield;
    }
    if (String(this.#sum) !== this.#written.get(SUM)?.[1])
      throw damaged("key_locks", "all rows", "some rows are missing or out of date");
  }

  get unwritten(): number {
    return this.#changed.size;
  }

  set(name: string, value: string | null): void {
    if (value === null && !this.#written.has(name)) this.#changed.delete(name);
    else this.#changed.set(name, value);
  }

  /** Writes the changed rows, in the caller's transaction. */
  flush(): void {
    if (this.#changed.size === 0) return;
    for (const [name, value] of this.#changed) {
      this.#sum -= this.#written.get(name)?.[2] ?? 0;
      if (value !== null) this.#sum += this.#put(name, value);
      else {
        this.#sql.exec(DELETE, name);
        this.#written.delete(name);
      }
    }
    this.#changed.clear();
    this.#put(SUM, String(this.#sum));
  }

  /** Writes a row, and returns its checksum. */
  #put(name: string, value: string): number {
    const row = rowOf(name, value);
    this.#sql.exec(PUT, ...row);
    this.#written.set(name, row);
    return row[2];
  }

  /** The rows as of the last flush. */
  copy(): TableRows[] {
    return pagesOf([...this.#written.values()]);
  }

  /** The rows as a flush would leave them now. */
  copyCurrent(): TableRows[] {
    const rows = [...this.#written.values()].filter(([name]) => name !== SUM && !this.#changed.has(name));
    for (const [name, value] of this.#changed) if (value !== null) rows.push(rowOf(name, value));
    const sum = rows.reduce((before, [, , checksum]) => before + checksum, 0);
    return pagesOf([...rows, rowOf(SUM, String(sum))]);
  }
}

function rowOf(name: string, value: string): LockRow {
  return [name, value, rowChecksum(name, value)];
}

function pagesOf(all: readonly LockRow[]): TableRows[] {
  const { table, columns, together } = LOCKS;
  return Array.from({ length: Math.ceil(all.length / together) }, (_, page) => {
    return { table, columns, rows: all.slice(page * together, (page + 1) * together) };
  });
}
