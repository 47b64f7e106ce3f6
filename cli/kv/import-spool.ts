import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { ImportedKey } from "./calls.ts";

/** Keys are stored as JSON, because SQLite's text should not contain NUL. Flags are text, because its integers are signed. */
const CREATE = `CREATE TEMP TABLE keys (
  position INTEGER PRIMARY KEY, key TEXT UNIQUE, times INTEGER DEFAULT 1, flags TEXT, expiresAt INTEGER, value BLOB)`;
const ADD = `INSERT INTO keys (position, key, flags, expiresAt, value) VALUES (?, ?, ?, ?, ?)
  ON CONFLICT (key) DO UPDATE SET (position, times, flags, expiresAt, value) =
    (excluded.position, times + 1, excluded.flags, excluded.expiresAt, excluded.value)`;

export interface SpooledKey extends ImportedKey {
  /** How many entries of the file have this key. */
  readonly times: number;
}

/** Holds the entries of an import until the whole file is checked. */
export class ImportSpool {
  readonly #database: DatabaseSync;
  readonly #add: StatementSync;
  #added = 0;

  constructor(scratch: DatabaseSync) {
    scratch.exec(CREATE);
    this.#database = scratch;
    this.#add = scratch.prepare(ADD);
  }

  /** The number of entries, including those of repeated keys. */
  get added(): number {
    return this.#added;
  }

  countKeys(): number {
    return this.#database.prepare("SELECT count(*) AS count FROM keys").get()!.count as number;
  }

  /** Appends an entry. It replaces an earlier one of the same key. */
  add({ key, flags, expiresAt, value }: ImportedKey): void {
    this.#add.run(++this.#added, JSON.stringify(key), String(flags), expiresAt ?? null, value);
  }

  *keys(): Generator<SpooledKey, void> {
    const sql = "SELECT key, times, flags, expiresAt, value FROM keys ORDER BY position";
    type Columns = [string, number, string, number | null, Uint8Array<ArrayBuffer>];
    for (const row of this.#database.prepare(sql, { returnArrays: true }).iterate()) {
      const [key, times, flags, expiresAt, value] = row as unknown as Columns;
      yield { key: JSON.parse(key), times, flags: BigInt(flags), value, expiresAt: expiresAt ?? undefined };
    }
  }
}
