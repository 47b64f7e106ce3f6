import { RaftLiteError } from "../../errors.ts";
import { legacyScratchTables, OldTables, tablesNamed } from "../../storage/old-tables.ts";
import type { SqlStorage } from "../../storage/port.ts";
import type { StateTables } from "../../storage/table-names.ts";
import { foldCase, isBuiltIn, isNamedBy, isReserved, SCRATCH_PREFIX } from "../../storage/table-names.ts";
import { copiedColumns, insertRows, MAX_COLUMNS } from "../../storage/table-pages.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { SchemaObject } from "../../storage/table-schema.ts";
import { attachedTo, dropObjects, hasTable, renameTable } from "../../storage/table-schema.ts";
import { hasSqlState } from "../state-machine/open-state-machine.ts";
import { createStage, installSome, planInstall, STAGED, stageRows } from "../state-machine/staged-tables.ts";
import { namedTables } from "../state-machine/table-copies.ts";
import type { SnapshotEnd } from "./frames.ts";

const PREFIX = `${SCRATCH_PREFIX}incoming_`;
/**
 * The staging table of an incoming snapshot. The rows of all tables that the user's state machine defines are collected in
 * this one table until they are installed (staged-tables.ts).
 */
const STAGE = "stage";
const DEFINITION = "SELECT sql FROM sqlite_master WHERE type = 'table' AND name = ?";
/**
 * A snapshot's state machine tables are filled in steps. This many steps run during `install`, enough for a small state.
 * The rest run when the state machine is next opened.
 */
const EAGER_INSTALL_STEPS = 24;

/**
 * The tables of an incoming snapshot, stored alongside the live tables, which they replace once the snapshot is complete.
 * Until then the node keeps its log, and votes according to it.
 */
export class IncomingTables {
  readonly #sql: SqlStorage;
  readonly #stateTables: StateTables;
  readonly #created = new Set<string>();
  readonly #obsolete: OldTables;
  /** The columns received so far, for each user table. */
  readonly #stagedColumns = new Map<string, Set<string>>();
  /** The `shapeOf` the rows last added to a built-in table. Further rows of the same shape skip the check. */
  #checkedShape = "";
  /**
   * Temporary snapshot tables left over from before the restart. They are renamed for removal only later, inside a
   * transaction. A rename drops and recreates the user's triggers and views, and a crash in between would lose them.
   */
  readonly #leftovers: string[];

  /**
   * Finds temporary snapshot tables left over from before the restart. It writes to the database, but needs no transaction.
   * For `stateTables`, see `StateMachine`.
   */
  constructor(sql: SqlStorage, stateTables: StateTables = []) {
    this.#sql = sql;
    this.#stateTables = stateTables;
    this.#obsolete = new OldTables(sql);
    const legacy = legacyScratchTables(sql).filter((name) => !isNamedBy(stateTables, name));
    // Drop the leftover tables' indexes and triggers now, because the state machine's `open` may create its own under the
    // same names.
    for (const name of legacy) dropObjects(sql, attachedTo(sql, name));
    this.#leftovers = [...tablesNamed(sql, PREFIX), ...legacy];
  }

  /** Whether any incoming table has been created. */
  get hasIncoming(): boolean {
    return this.#created.size > 0;
  }

  /** Whether obsolete tables remain to be emptied: those of earlier snapshots, or the node's replaced tables. */
  get hasObsolete(): boolean {
    return this.#obsolete.areLeft || this.#leftovers.length > 0;
  }

  /** Removes part of the obsolete tables, in the caller's transaction. */
  removeObsoleteStep(): void {
    this.#retireLeftovers();
    this.#obsolete.removeSome();
  }

  #retireLeftovers(): void {
    for (const name of this.#leftovers.splice(0)) if (hasTable(this.#sql, name)) this.#obsolete.add(name);
  }

  /**
   * Throws `snapshot-unknown` if the rows have a table or column that this node lacks, as in a snapshot from a newer
   * release. With `allowMissing`, user tables are exempt, because they may not have been created here yet.
   */
  check(rows: TableRows, allowMissing = false): void {
    const { table, columns } = rows;
    if (columns.length > MAX_COLUMNS) throw unknownError(`${columns.length} columns in table ${table}`);
    if (isUserTable(rows) && isReserved(table)) throw unknownError(`table ${table}`);
    const isKnown = isUserTable(rows)
      ? allowMissing || rows.isTagged === true || hasSqlState(this.#sql)
      : this.#created.has(table) && shapeOf(rows) === this.#checkedShape;
    if (!isKnown) this.#checkDefined(table, columns);
  }

  /**
   * Like `check`, for the snapshot's end frame, after all rows were added. Pass `allowMissing` if the state machine is not
   * running here and will create its tables later.
   */
  checkEnd({ tables, schema }: SnapshotEnd, allowMissing = false): void {
    for (const table of this.#stagedColumns.keys())
      if (!tables.includes(table)) throw unknownError(`table ${table}`);
    for (const table of tables) {
      const isDefined = defines(schema, table);
      if (isReserved(table) && (isDefined || !isBuiltIn(table))) throw unknownError(`table ${table}`);
      if (isDefined || (allowMissing && !isBuiltIn(table))) continue;
      if (schema !== undefined && !isBuiltIn(table)) throw unknownError(`table ${table}`);
      this.#checkDefined(table, [...(this.#stagedColumns.get(table) ?? [])]);
    }
  }

  #checkDefined(table: string, columns: readonly string[]): void {
    if (!hasTable(this.#sql, table)) throw unknownError(`table ${table}`);
    const known = copiedColumns(this.#sql, table).map(foldCase);
    const unknown = columns.find((column) => !known.includes(foldCase(column)));
    if (unknown !== undefined) throw unknownError(`column ${unknown} in table ${table}`);
  }

  /**
   * Adds rows that have passed `check`, in the caller's transaction. A log entry may be there already, from an interrupted
   * snapshot of an earlier leader. That is harmless, because committed entries never change.
   */
  add(rows: TableRows): void {
    const { table, columns } = rows;
    if (isUserTable(rows)) {
      stageRows(this.#sql, this.#ensureTable(STAGE), rows);
      this.#stagedColumns.set(table, new Set([...(this.#stagedColumns.get(table) ?? []), ...columns]));
    } else {
      insertRows(this.#sql, this.#ensureTable(table), rows);
      this.#checkedShape = shapeOf(rows);
    }
  }

  /** Creates the incoming table with this node's definition, unless it exists. Returns its name. */
  #ensureTable(table: string): string {
    const name = `${PREFIX}${table}`;
    if (this.#created.has(table)) return name;
    this.#retireLeftovers();
    this.#created.add(table);
    if (table === STAGE) createStage(this.#sql, name);
    else {
      // Reuse the existing table's CREATE statement with the new name. The old name may be in quotes, because SQLite quotes
      // it when a table is renamed, as an earlier snapshot's installation does.
      const definition = this.#sql.exec<{ sql: string }>(DEFINITION, table).one().sql;
      this.#sql.exec(definition.replace(/^CREATE TABLE\s+("\w+"|\w+)/, `CREATE TABLE ${name}`));
    }
    return name;
  }

  /**
   * Replaces the node's tables with the snapshot's, in the caller's transaction. Large tables of the state machine get their
   * remaining rows when the state machine is next opened. If the snapshot has no `schema`, its tables keep this node's
   * definitions.
   */
  install(tables: readonly string[], schema?: readonly SchemaObject[]): void {
    const sql = this.#sql;
    const userTables = tables.filter((table) => !isBuiltIn(table) || defines(schema, table));
    for (const table of tables) if (!userTables.includes(table)) this.#replace(table);
    if (userTables.length > 0 || schema !== undefined) {
      renameTable(sql, this.#ensureTable(STAGE), STAGED);
      // Also replace state tables that the snapshot lacks, because a command may have dropped a table that this node still
      // has.
      const named = schema === undefined ? [] : namedTables(sql, this.#stateTables);
      planInstall(sql, [...userTables, ...named], schema);
      for (let step = 0; step < EAGER_INSTALL_STEPS && installSome(sql); step++);
    }
    this.#created.clear();
    this.#stagedColumns.clear();
  }

  #replace(table: string): void {
    const incoming = this.#ensureTable(table);
    const attached = attachedTo(this.#sql, table);
    this.#obsolete.add(table);
    renameTable(this.#sql, incoming, table);
    for (const object of attached) this.#sql.exec(object.sql);
  }

  /** Marks all incoming tables except `kept` for removal, in the caller's transaction. */
  remove(kept?: string): void {
    this.#retireLeftovers();
    for (const name of tablesNamed(this.#sql, PREFIX)) {
      if (name !== `${PREFIX}${kept}`) this.#obsolete.add(name);
    }
    this.#created.clear();
    this.#stagedColumns.clear();
    if (kept !== undefined) this.#created.add(kept);
  }
}

/**
 * Whether the rows belong to a table that the user's state machine defines. The name alone cannot tell, because such a table
 * may be named like a built-in one. So rows with type tags always count as the user's.
 */
function isUserTable({ table, isTagged }: TableRows): boolean {
  return isTagged === true || !isBuiltIn(table);
}

function shapeOf({ table, columns }: TableRows): string {
  return JSON.stringify([table, columns]);
}

function defines(schema: readonly SchemaObject[] | undefined, table: string): boolean {
  return schema?.some(({ type, name }) => type === "table" && foldCase(name) === foldCase(table)) ?? false;
}

function unknownError(what: string): RaftLiteError {
  const message = `it has what this release does not know, ${what.slice(0, 100)}: upgrade this node`;
  return new RaftLiteError("snapshot-unknown", message);
}
