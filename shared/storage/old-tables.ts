import type { SqlStorage } from "./port.ts";
import { isBuiltIn, isReserved, SCRATCH_PREFIX } from "./table-names.ts";
import { deleteSome } from "./table-pages.ts";
import { attachedTo, dropObjects, hasTable, renameTable, schemaObjects, tableNames } from "./table-schema.ts";

const PREFIX = `${SCRATCH_PREFIX}old_`;

/**
 * Tables that are not needed any more. They are emptied step by step, because SQLite reads every page of a table that it
 * drops: for a gigabyte of large values that blocks the event loop for three seconds.
 */
export class OldTables {
  readonly #sql: SqlStorage;
  readonly #names: string[];
  #last = 0;

  constructor(sql: SqlStorage) {
    this.#sql = sql;
    this.#names = tablesNamed(sql, PREFIX).filter((name) => /^\d+$/.test(name.slice(PREFIX.length)));
    for (const name of this.#names) this.#last = Math.max(this.#last, Number(name.slice(PREFIX.length)));
  }

  get areLeft(): boolean {
    return this.#names.length > 0;
  }

  /**
   * Renames a table to a temporary name, so that `removeSome` can empty it later. Runs in the caller's transaction. Its
   * triggers and indexes are dropped at once, so that a replacement table can reuse their names.
   */
  add(table: string): void {
    const name = `${PREFIX}${++this.#last}`;
    dropObjects(this.#sql, attachedTo(this.#sql, table));
    renameTable(this.#sql, table, name);
    this.#names.push(name);
  }

  /**
   * Deletes the next batch of rows from an obsolete table, or drops the table once it is empty. Runs in the caller's
   * transaction.
   */
  removeSome(): void {
    const [name] = this.#names;
    if (name === undefined || deleteSome(this.#sql, name)) return;
    this.#sql.exec(`DROP TABLE ${name}`);
    this.#names.shift();
  }
}

/** The names of all tables that begin with `prefix`. */
export function tablesNamed(sql: SqlStorage, prefix: string): string[] {
  return tableNames(sql).filter((name) => name.startsWith(prefix));
}

/**
 * Returns the temporary tables that release 0.2 left behind. A program may use their names, `old_N` and `incoming_TABLE`, so a
 * table counts only if its definition is, to the letter, that of one of the node's or the store's tables.
 */
export function legacyScratchTables(sql: SqlStorage): string[] {
  const hasStore = hasTable(sql, "keys_written");
  const tables = schemaObjects(sql)
    .filter(({ type }) => type === "table")
    .map(({ name, sql: definition }) => ({ name, body: definition.slice(definition.indexOf("(")) }));
  // Without the store, a table such as `keys` is the program's.
  const builtIn = tables.filter(({ name }) => isBuiltIn(name) && (hasStore || isReserved(name)));
  return tables
    .filter(({ name, body }) =>
      builtIn.some((own) => own.body === body && (/^old_\d+$/.test(name) || name === `incoming_${own.name}`)),
    )
    .map(({ name }) => name);
}
