import { messageOf, RaftLiteError } from "../../errors.ts";
import type { SqlStorage } from "../../storage/port.ts";
import { isTransientSqlError, storageUnavailable } from "../../storage/sql-failure.ts";
import { foldCase, quoteName, SCRATCH_PREFIX } from "../../storage/table-names.ts";
import { deleteSome, insertRows } from "../../storage/table-pages.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { SchemaObject } from "../../storage/table-schema.ts";
import {
  columnsOf,
  dropObjects,
  foreignKeys,
  hasTable,
  isVirtual,
  references,
  schemaOf,
} from "../../storage/table-schema.ts";
import { joinBytes } from "../../util/join-bytes.ts";
import { decodeRows, encodeRows } from "../codec/packed-rows.ts";

/**
 * Installs a state machine's own tables from a snapshot. The node's built-in tables are received under temporary names and
 * then renamed. That fails for arbitrary tables: their index names would clash with the existing ones, and foreign keys
 * would follow the renamed old tables. So the rows are first *staged* as bytes. Once the snapshot is accepted they are
 * *installed*, before the state machine is opened. These steps resume after a crash:
 *
 * 1. Drop the triggers and views. Empty and drop the old tables, children before parents.
 * 2. Create the tables and indexes by the sender's statements, and fill them, parents before children.
 * 3. Create the views and triggers, and set the AUTOINCREMENT counters.
 */

/** The rows of the snapshot that was accepted. */
export const STAGED = `${SCRATCH_PREFIX}staged`;
const PLAN = `${SCRATCH_PREFIX}plan`;
/** Staged data is split into parts of this size, because a row in a Durable Object holds at most 2 MB. */
const PART_BYTES = 1 << 20;

interface StagingPlan {
  /**
   * `clear` drops the old tables, and `fill` fills the new ones. `define` comes first if the snapshot has no CREATE
   * statements, and takes them from this node's existing tables.
   */
  readonly phase: "define" | "clear" | "fill";
  /** The tables that remain to be dropped or, in the phase `fill`, to be filled. */
  readonly left: readonly string[];
  readonly schema: readonly SchemaObject[];
}

export function createStage(sql: SqlStorage, stage: string): void {
  sql.exec(`CREATE TABLE ${stage} (
    id INTEGER PRIMARY KEY, name TEXT NOT NULL, is_last INTEGER NOT NULL, bytes BLOB NOT NULL, UNIQUE (name, id))`);
}

export function stageRows(sql: SqlStorage, stage: string, rows: TableRows): void {
  const bytes = encodeRows(rows);
  for (let at = 0; at < bytes.length; at += PART_BYTES) {
    const isLast = at + PART_BYTES >= bytes.length;
    const values = [foldCase(rows.table), Number(isLast), bytes.subarray(at, at + PART_BYTES)];
    sql.exec(`INSERT INTO ${stage} (name, is_last, bytes) VALUES (?, ?, ?)`, ...values);
  }
}

/** Notes that the rows in `STAGED` are to replace the tables and views `replaced`. In the caller's transaction. */
export function planInstall(
  sql: SqlStorage,
  replaced: readonly string[],
  schema: readonly SchemaObject[] | undefined,
): void {
  sql.exec(`CREATE TABLE ${PLAN} (id INTEGER PRIMARY KEY, plan TEXT NOT NULL)`);
  if (schema === undefined) savePlan(sql, { phase: "define", left: replaced, schema: [] });
  else beginToClear(sql, replaced, schema);
}

/** Returns the tables awaiting installation that neither the snapshot nor this node defines. */
export function undefinedTables(sql: SqlStorage): string[] {
  const plan = readPlan(sql);
  return plan?.phase === "define" ? plan.left.filter((name) => !hasTable(sql, name)) : [];
}

export function isInstalling(sql: SqlStorage): boolean {
  return hasTable(sql, PLAN);
}

/**
 * Runs the next step of installing a snapshot's tables, in the caller's transaction. Returns false if no step can run.
 * Throws `tables-not-installed`.
 */
export function installSome(sql: SqlStorage): boolean {
  const plan = readPlan(sql);
  if (plan === null || undefinedTables(sql).length > 0) return false;
  try {
    if (plan.phase === "define") beginToClear(sql, plan.left, schemaOf(sql, plan.left));
    else if (plan.phase === "clear") clearSome(sql, plan);
    else fillSome(sql, plan);
  } catch (cause) {
    if (cause instanceof RaftLiteError) throw cause;
    if (isTransientSqlError(cause)) throw storageUnavailable(cause);
    throw notInstalledError(messageOf(cause), cause);
  }
  return true;
}

export function notInstalledError(problem: string, cause?: unknown): RaftLiteError {
  const message = `The state machine's tables cannot be taken from the snapshot or backup: ${problem}`;
  return new RaftLiteError("tables-not-installed", message, { cause });
}

function readPlan(sql: SqlStorage): StagingPlan | null {
  if (!isInstalling(sql)) return null;
  return JSON.parse(sql.exec<{ plan: string }>(`SELECT plan FROM ${PLAN}`).one().plan) as StagingPlan;
}

function savePlan(sql: SqlStorage, plan: StagingPlan): void {
  sql.exec(`INSERT OR REPLACE INTO ${PLAN} VALUES (1, ?)`, JSON.stringify(plan));
}

function ofType(schema: readonly SchemaObject[], ...types: string[]): SchemaObject[] {
  return types.flatMap((type) => schema.filter((object) => object.type === type));
}

function beginToClear(sql: SqlStorage, replaced: readonly string[], schema: readonly SchemaObject[]): void {
  const old = schemaOf(sql, [...replaced, ...schema.map(({ table }) => table)]);
  dropObjects(sql, ofType(old, "trigger", "view"));
  // Drop virtual tables first. That also drops their shadow tables (SQLite's backing tables), which the `hasTable` filter
  // below then omits.
  dropObjects(sql, old.filter(isVirtual));
  const left = ofType(old, "table")
    .map(({ name }) => name)
    .filter((name) => hasTable(sql, name));
  savePlan(sql, { phase: "clear", left, schema });
}

function clearSome(sql: SqlStorage, plan: StagingPlan): void {
  const { left, schema } = plan;
  if (left.length === 0) {
    for (const object of ofType(schema, "table", "index")) sql.exec(object.sql);
    savePlan(sql, { phase: "fill", left: ofType(schema, "table").map(({ name }) => name), schema });
    return;
  }
  const { tables, isCycle } = nextTables(sql, left, "child");
  if (isCycle) {
    deferForeignKeys(sql, tables);
    for (const table of tables) endCascades(sql, table);
    for (const table of tables) sql.exec(`DELETE FROM ${quoteName(table)}`);
  } else if (deleteSome(sql, tables[0]!)) return;
  for (const table of tables) sql.exec(`DROP TABLE ${quoteName(table)}`);
  savePlan(sql, { ...plan, left: left.filter((name) => !tables.includes(name)) });
}

function fillSome(sql: SqlStorage, plan: StagingPlan): void {
  const { left, schema } = plan;
  if (left.length === 0) {
    for (const object of ofType(schema, "view", "trigger")) sql.exec(object.sql);
    for (const { name, sequence } of schema) if (sequence !== undefined) setSequence(sql, name, sequence);
    sql.exec(`DROP TABLE ${STAGED}`);
    sql.exec(`DROP TABLE ${PLAN}`);
    return;
  }
  const { tables, isCycle } = nextTables(sql, left, "parent");
  if (isCycle) {
    const indexes = deferForeignKeys(sql, tables);
    for (const table of tables) while (movePage(sql, table));
    for (const index of indexes) sql.exec(`DROP INDEX ${index}`);
  } else if (movePage(sql, tables[0]!)) return;
  savePlan(sql, { ...plan, left: left.filter((name) => !tables.includes(name)) });
}

/** Sets a table's AUTOINCREMENT counter, but never below the rows that the table holds. */
function setSequence(sql: SqlStorage, table: string, sequence: string): void {
  const raise = "UPDATE sqlite_sequence SET seq = max(seq, CAST(? AS INTEGER)) WHERE name = ? RETURNING name";
  if (sql.exec(raise, sequence, table).toArray().length > 0) return;
  sql.exec("INSERT INTO sqlite_sequence (seq, name) VALUES (CAST(? AS INTEGER), ?)", sequence, table);
}

/** Moves the next staged rows into their table. Returns false if there were none. */
function movePage(sql: SqlStorage, table: string): boolean {
  const next = `SELECT id, is_last, bytes FROM ${STAGED} WHERE name = ? ORDER BY id LIMIT 1`;
  const parts: Uint8Array[] = [];
  for (let isLast = false; !isLast;) {
    const [part] = sql
      .exec<{ id: number; is_last: number; bytes: ArrayBuffer }>(next, foldCase(table))
      .toArray();
    if (part === undefined) return false;
    sql.exec(`DELETE FROM ${STAGED} WHERE id = ?`, part.id);
    parts.push(new Uint8Array(part.bytes));
    isLast = part.is_last === 1;
  }
  insertRows(sql, table, decodeRows(joinBytes(parts)));
  return true;
}

/**
 * Returns the next table of `left` in foreign key order. `first` says whether parents or children come first. Tables whose
 * foreign keys form a cycle are returned together, because no known order of their rows keeps the keys valid after each
 * step.
 */
function nextTables(
  sql: SqlStorage,
  left: readonly string[],
  first: "parent" | "child",
): { tables: string[]; isCycle: boolean } {
  const second = first === "parent" ? "child" : "parent";
  const names = new Set(left.map(foldCase));
  const keys = references(sql).filter((key) => names.has(key.child) && names.has(key.parent));
  const free = left.find((name) => keys.every((key) => key[second] !== foldCase(name)));
  if (free !== undefined) return { tables: [free], isCycle: false };
  // Every remaining table must wait for some table, so the foreign keys contain a cycle. To find it, collect each table with
  // all tables that must come before it. The smallest such set is a cycle that waits for no table outside it.
  const sets = [...names].map((name) => {
    const before = new Set([name]);
    for (const one of before) for (const key of keys) if (key[second] === one) before.add(key[first]);
    return before;
  });
  const cycle = sets.reduce((least, set) => (set.size < least.size ? set : least));
  return { tables: left.filter((name) => cycle.has(foldCase(name))), isCycle: true };
}

/**
 * Defers foreign key checks to the end of the transaction. Creates and returns indexes on the keys, without which SQLite
 * would scan all child rows for each parent row.
 */
function deferForeignKeys(sql: SqlStorage, tables: readonly string[]): string[] {
  sql.exec("PRAGMA defer_foreign_keys = ON");
  const indexes: string[] = [];
  for (const table of tables) {
    for (const key of Map.groupBy(foreignKeys(sql, table), ({ id }) => id).values()) {
      const index = `${SCRATCH_PREFIX}index_${indexes.length}`;
      const columns = key.map(({ column }) => quoteName(column)).join(", ");
      sql.exec(`CREATE INDEX ${index} ON ${quoteName(table)} (${columns})`);
      indexes.push(index);
    }
  }
  return indexes;
}

/**
 * Sets a table's ON DELETE CASCADE columns to NULL where possible, so that deletions do not cascade through them. A long
 * chain of rows, such as a linked list, could exceed SQLite's limit on the depth of a cascade.
 */
function endCascades(sql: SqlStorage, table: string): void {
  for (const { column, onDelete } of foreignKeys(sql, table)) {
    // Skip primary key columns, which may be the rowid, and generated columns. Neither a rowid nor a generated column can be
    // set to NULL.
    const isKey = columnsOf(sql, table).some(({ name, pk, hidden }) => name === column && (pk || hidden));
    if (onDelete !== "CASCADE" || isKey) continue;
    sql.exec(`UPDATE OR IGNORE ${quoteName(table)} SET ${quoteName(column)} = NULL`);
  }
}
