import type { DurableStorage, SqlBinding, SqlCursor, SqlStorage, SqlValue } from "./port.ts";

/**
 * A synchronous SQLite library, such as `DatabaseSync` of node:sqlite. This file does not import one, so the Node host and
 * the simulator run the same code, and shared/ does not depend on any host.
 */
export interface SqliteDatabase {
  prepare(query: string): SqliteStatement;
  exec(query: string): void;
}

/** The values that SQLite accepts directly. Blobs are passed as byte views. */
export type SqliteBinding = null | number | string | Uint8Array;

export interface SqliteStatement {
  all(...bindings: SqliteBinding[]): Record<string, unknown>[];
}

/** The Durable Objects limit on bindings. It is enforced on all hosts, so that a statement behaves the same everywhere. */
const MAX_BINDINGS = 100;
/**
 * The maximum number of cached prepared statements. The fixed queries are far fewer, so the limit only keeps dynamically
 * built SQL from growing the cache without bound.
 */
const MAX_PREPARED = 500;

/**
 * Matches the statements that `sql.exec` rejects, because they control transactions, locks or files, which `SqliteStorage`
 * and its subclasses manage. Durable Objects reject most of them too. The only allowed pragmas describe a table or last for
 * one transaction.
 */
const RESERVED =
  /^(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE|ATTACH|DETACH|VACUUM|PRAGMA(?! defer_foreign_keys = ON$))\b/i;
const READS = /^(SELECT|VALUES|EXPLAIN|PRAGMA (table_xinfo|index_xinfo|foreign_key_list))\b/i;
const LEADING_BLANKS = /^(?:\s+|--[^\n]*(?:\n|$)|\/\*[\s\S]*?\*\/)+/;
/** Splits SQL into tokens. A quoted string, quoted name or comment is one token; every other character is a token of its own. */
const TOKENS = /'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--[^\n]*|\/\*[\s\S]*?\*\/|[\s\S]/g;

interface PreparedStatement {
  /** null if the query has several statements, which SQLite can run but not prepare. */
  readonly statement: SqliteStatement | null;
  readonly writes: boolean;
}

/**
 * Implements the storage port on SQLite, including values, cursors and transactions. Each adapter supplies the
 * write hooks and makes writes durable.
 *
 * `exec` reads the whole result before it returns, because an open statement would keep SQLite from checkpointing its
 * write-ahead log. Read large tables in parts.
 */
export abstract class SqliteStorage implements DurableStorage {
  readonly sql: SqlStorage;
  readonly #database: SqliteDatabase;
  readonly #prepared = new Map<string, PreparedStatement>();
  #inTransaction = false;

  constructor(database: SqliteDatabase) {
    this.#database = database;
    const storage = this;
    this.sql = {
      exec<Row extends Record<string, SqlValue>>(query: string, ...bindings: SqlBinding[]): SqlCursor<Row> {
        return new RowCursor<Row>(storage.#exec(query, bindings) as Row[]);
      },
      get databaseSize(): number {
        const pragma = (name: string) => database.prepare(`PRAGMA ${name}`).all()[0]?.[name] as number;
        return storage.#guard(() => (pragma("page_count") - pragma("freelist_count")) * pragma("page_size"));
      },
    };
  }

  abstract sync(): Promise<void>;

  /** Called before every statement. Throws when the storage can no longer be used. */
  protected abstract beforeUse(): void;
  /** Called before a transaction, or a statement outside one, that may write. Throws when the write must fail. */
  protected abstract beforeWrite(): void;
  /** Called after a statement that may write. `bindings` belong to the caller, so copy them to keep them. */
  protected abstract afterStatement(query: string, bindings: readonly SqliteBinding[]): void;
  /** Called after a transaction, or a statement outside one, was written. The next `sync` must cover it. */
  protected abstract afterCommit(): void;
  /** Called after everything since the last commit was undone. */
  protected abstract afterRollback(): void;
  /** Converts an error from the SQLite library to the error to throw. Remembers the error if it leaves the storage unusable. */
  protected abstract explain(error: unknown): unknown;

  transactionSync<Result>(work: () => Result): Result {
    if (this.#inTransaction) throw new Error("transactionSync must not be nested");
    this.beforeUse();
    this.beforeWrite();
    this.#control("BEGIN IMMEDIATE");
    this.#inTransaction = true;
    let result: Result;
    try {
      result = work();
      this.#control("COMMIT");
    } catch (error) {
      this.#rollback();
      throw error;
    } finally {
      this.#inTransaction = false;
    }
    this.afterCommit();
    return result;
  }

  #exec(query: string, given: SqlBinding[]): Record<string, SqlValue>[] {
    this.beforeUse();
    if (given.length > MAX_BINDINGS)
      throw new Error(`${given.length} bindings exceed the limit of ${MAX_BINDINGS}`);
    for (let at = 0; at < given.length; at++) given[at] = toSqlite(given[at]!);
    const bindings = given as SqliteBinding[];
    const { statement, writes } = this.#prepare(query);
    if (statement === null && bindings.length > 0)
      throw new Error("a multi-statement query cannot have bindings");
    const alone = writes && !this.#inTransaction;
    // Wrap several statements in a transaction, or an error in one of them would leave the earlier ones written.
    if (alone && statement === null) return this.transactionSync(() => this.#exec(query, given));
    if (alone) this.beforeWrite();
    const rows = this.#guard(() => {
      if (statement !== null) return statement.all(...bindings);
      this.#database.exec(query);
      return [];
    });
    if (writes) {
      this.afterStatement(query, bindings);
      if (alone) this.afterCommit();
    }
    return toPort(rows);
  }

  #prepare(query: string): PreparedStatement {
    const known = this.#prepared.get(query);
    if (known !== undefined) return known;
    const text = query.replace(LEADING_BLANKS, "");
    if (RESERVED.test(text) && !READS.test(text))
      throw new Error(`statement not allowed: ${text.slice(0, 40)}`);
    const several = isSeveral(text);
    const prepared: PreparedStatement = {
      statement: several ? null : this.#guard(() => this.#database.prepare(query)),
      writes: several || !READS.test(text),
    };
    if (this.#prepared.size >= MAX_PREPARED) this.#prepared.clear();
    this.#prepared.set(query, prepared);
    return prepared;
  }

  #control(query: "BEGIN IMMEDIATE" | "COMMIT" | "ROLLBACK"): void {
    let prepared = this.#prepared.get(query);
    if (prepared === undefined) {
      prepared = { statement: this.#guard(() => this.#database.prepare(query)), writes: true };
      this.#prepared.set(query, prepared);
    }
    const { statement } = prepared;
    this.#guard(() => statement?.all());
  }

  #rollback(): void {
    try {
      this.#database.exec("ROLLBACK");
    } catch {
      // Ignore a failed ROLLBACK. It means that SQLite has already rolled back by itself, as it does when the disk is full
      // or broken.
    }
    this.afterRollback();
  }

  #guard<Result>(call: () => Result): Result {
    try {
      return call();
    } catch (error) {
      throw this.explain(error);
    }
  }
}

/** Whether a second statement follows the first `;`. SQLite's `prepare` would ignore it without an error. */
function isSeveral(text: string): boolean {
  if (!text.includes(";")) return false;
  for (const token of text.matchAll(TOKENS)) {
    if (token[0] === ";") return text.slice(token.index + 1).replace(LEADING_BLANKS, "") !== "";
  }
  return false;
}

/** @internal for tests */
export function toSqlite(value: SqlBinding): SqliteBinding {
  if (typeof value === "number" || typeof value === "string" || value === null) return value;
  if (value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  throw new TypeError(`a ${typeof value} cannot be bound`);
}

/** Copies the rows into plain objects. Those of node:sqlite have no prototype, and reading their fields takes longer than the copy. */
function toPort(rows: readonly Record<string, unknown>[]): Record<string, SqlValue>[] {
  if (rows.length === 0) return [];
  const columns = Object.keys(rows[0]!);
  // If a column is named `__proto__`, copy into objects without a prototype. On a plain object, that assignment would set
  // the prototype instead of a field.
  const isPlain = !columns.includes("__proto__");
  return rows.map((row) => {
    const copy: Record<string, SqlValue> = isPlain ? {} : Object.create(null);
    for (const column of columns) {
      const value = row[column];
      copy[column] = ArrayBuffer.isView(value) ? ownBuffer(value) : (value as SqlValue);
    }
    return copy;
  });
}

/** Returns a buffer with exactly the blob's bytes, as the storage port requires. */
function ownBuffer({ buffer, byteOffset, byteLength }: ArrayBufferView): ArrayBuffer {
  // In Vitest's jsdom environment, the global `ArrayBuffer` is not the class that node:sqlite uses.
  if (buffer instanceof ArrayBuffer && byteLength === buffer.byteLength) return buffer;
  return new Uint8Array(buffer, byteOffset, byteLength).slice().buffer;
}

/** A cursor over rows that are already in memory. Like a Durable Object's cursor, it returns each row only once. */
class RowCursor<Row extends Record<string, SqlValue>> implements SqlCursor<Row> {
  readonly #rows: Row[];
  #next = 0;

  constructor(rows: Row[]) {
    this.#rows = rows;
  }

  toArray(): Row[] {
    const rest = this.#next === 0 ? this.#rows : this.#rows.slice(this.#next);
    this.#next = this.#rows.length;
    return rest;
  }

  one(): Row {
    const rest = this.toArray();
    if (rest.length !== 1) throw new Error(`expected exactly one row, got ${rest.length}`);
    return rest[0]!;
  }

  *[Symbol.iterator](): Iterator<Row> {
    while (this.#next < this.#rows.length) yield this.#rows[this.#next++]!;
  }
}
