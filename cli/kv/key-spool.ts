import type { StatementSync } from "node:sqlite";
import { DatabaseSync } from "node:sqlite";
import { RaftLiteError } from "../../shared/errors.ts";
import type { ImportedKey } from "./calls.ts";

/** SQLite creates its file only when the keys outgrow this cache. */
const CACHE_KIB = 32 * 1024;
const HELD_PAGE_KEYS = 1000;

/** Keys are stored as JSON, because SQLite's text should not contain NUL. Flags are text, because its integers are signed. */
const SETUP = `
  PRAGMA temp_store = FILE;
  PRAGMA temp.cache_size = -${CACHE_KIB};
  BEGIN;
  CREATE TEMP TABLE keys (
    position INTEGER PRIMARY KEY, key TEXT UNIQUE, times INTEGER DEFAULT 1,
    session TEXT, createIndex INTEGER, flags TEXT, expiresAt INTEGER, value BLOB
  )`;
const ADD = `
  INSERT INTO keys (position, key, session, createIndex, flags, expiresAt, value) VALUES (?, ?, ?, ?, ?, ?, ?)
  ON CONFLICT (key) DO UPDATE SET (position, times, flags, expiresAt, value) =
    (excluded.position, times + 1, excluded.flags, excluded.expiresAt, excluded.value)`;

export interface SpooledKey extends ImportedKey {
  /** How often the key was added. */
  readonly times: number;
}

/** A key that a session holds. */
export interface HeldKey {
  readonly key: string;
  readonly session: string;
  readonly createIndex: number;
}

/**
 * The keys of an export or import, in a temporary table of SQLite. Its file is private, and the operating system deletes it
 * however the process ends: https://sqlite.org/tempfiles.html.
 */
export class KeySpool {
  readonly #database: DatabaseSync;
  readonly #add: StatementSync;
  #added = 0;

  /** Runs `work` with an empty spool. Throws `output-not-written` if there is no room for the keys. */
  static async use<Result>(work: (spool: KeySpool) => Promise<Result>): Promise<Result> {
    using database = new DatabaseSync(":memory:");
    try {
      return await work(new KeySpool(database));
    } catch (cause) {
      if (!isSpoolError(cause)) throw cause;
      const message = `cannot write temporary files (${cause.message}); set TMPDIR to a directory with more space`;
      throw new RaftLiteError("output-not-written", message, { cause });
    }
  }

  private constructor(database: DatabaseSync) {
    database.exec(SETUP);
    this.#database = database;
    this.#add = database.prepare(ADD);
  }

  /** The number of calls of `add`. */
  get added(): number {
    return this.#added;
  }

  /** The number of different keys. */
  countKeys(): number {
    return this.#database.prepare("SELECT count(*) AS count FROM keys").get()!.count as number;
  }

  /** Appends a key. It replaces an earlier entry of the same key. */
  add({ key, flags, expiresAt, value }: ImportedKey, held?: Omit<HeldKey, "key">): void {
    this.#add.run(
      ++this.#added,
      JSON.stringify(key),
      held?.session ?? null,
      held?.createIndex ?? null,
      String(flags),
      expiresAt ?? null,
      value,
    );
  }

  remove(keys: readonly string[]): void {
    const remove = this.#database.prepare("DELETE FROM keys WHERE key = ?");
    for (const key of keys) remove.run(JSON.stringify(key));
  }

  clear(): void {
    this.#database.exec("DELETE FROM keys");
    this.#added = 0;
  }

  *keys(): Generator<SpooledKey, void> {
    const sql = "SELECT key, times, flags, expiresAt, value FROM keys ORDER BY position";
    type Columns = [string, number, string, number | null, Uint8Array<ArrayBuffer>];
    for (const row of this.#database.prepare(sql, { returnArrays: true }).iterate()) {
      const [key, times, flags, expiresAt, value] = row as unknown as Columns;
      yield { key: JSON.parse(key), times, flags: BigInt(flags), value, expiresAt: expiresAt ?? undefined };
    }
  }

  /** Yields the keys that sessions hold, in pages. The caller may remove keys between pages. */
  *heldPages(): Generator<HeldKey[], void> {
    const select = this.#database.prepare(
      `SELECT position, key, session, createIndex FROM keys
       WHERE position > ? AND session IS NOT NULL ORDER BY position LIMIT ${HELD_PAGE_KEYS}`,
    );
    for (let after = 0; ;) {
      const rows = select.all(after) as unknown as (HeldKey & { readonly position: number })[];
      if (rows.length === 0) return;
      yield rows.map((row) => ({ ...row, key: JSON.parse(row.key) }));
      after = rows.at(-1)!.position;
    }
  }
}

/** Whether a spool has thrown the error, which is then no fault of the keys. */
export function isSpoolError(error: unknown): error is Error {
  return (error as NodeJS.ErrnoException | null)?.code === "ERR_SQLITE_ERROR";
}
