import { RaftLiteError } from "../../errors.ts";
import { OldTables, tablesNamed } from "../../storage/old-tables.ts";
import type { SqlStorage } from "../../storage/port.ts";
import {
  foldCase,
  isBuiltIn,
  isLegacyScratch,
  isReserved,
  SCRATCH_PREFIX,
} from "../../storage/table-names.ts";
import { copiedColumns, insertRows, MAX_COLUMNS } from "../../storage/table-pages.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { SchemaObject } from "../../storage/table-schema.ts";
import {
  attachedTo,
  dropObjects,
  hasTable,
  references,
  renameTable,
  tableNames,
} from "../../storage/table-schema.ts";
import { hasSqlState } from "../state-machine/open-state-machine.ts";
import { createStage, installSome, planInstall, STAGED, stageRows } from "../state-machine/staged-tables.ts";
import type { StateTables } from "../state-machine/state-machine.ts";
import { isNamedBy, namedTables } from "../state-machine/table-copies.ts";
import type { SnapshotEnd } from "./frames.ts";

const PREFIX = `${SCRATCH_PREFIX}incoming_`;
/** Holds the rows of all of the state machine's own tables (staged-tables.ts). */
const STAGE = "stage";
const DEFINITION = "SELECT sql FROM sqlite_master WHERE type = 'table' AND name = ?";
/** This many installation steps run immediately, which is enough to install a small state. */
const FIRST_STEPS = 24;

/**
 * The tables of an incoming snapshot, stored beside the node's own. They replace those when the snapshot is complete.
 * Until then the node keeps its log, and votes according to it.
 */
export class IncomingTables {
  readonly #sql: SqlStorage;
  readonly #stateTables: StateTables;
  readonly #begun = new Set<string>();
  readonly #old: OldTables;
  /** The columns received so far, for each of the state machine's own tables. */
  readonly #staged = new Map<string, Set<string>>();
  /**
   * Temporary snapshot tables left over from before the restart. They are renamed later, inside a transaction, because
   * renaming drops the user's triggers and views.
   */
  readonly #leftovers: string[];

  /**
   * Finds temporary snapshot tables left over from before the restart. It writes to the database, but needs no transaction.
   * For `stateTables`, see `StateMachine`.
   */
  constructor(sql: SqlStorage, stateTables: StateTables = []) {
    this.#sql = sql;
    this.#stateTables = stateTables;
    this.#old = new OldTables(sql);
    const legacy = tableNames(sql)
      .filter((name) => isLegacyScratch(name) && !isNamedBy(stateTables, name))
      // Skip tables that a foreign key refers to: emptying one would change its child tables, or fail.
      .filter((name) => references(sql).every(({ parent }) => parent !== name));
    // Drop the leftover tables' indexes and triggers, because the state machine's `open` needs their names.
    for (const name of legacy) dropObjects(sql, attachedTo(sql, name));
    this.#leftovers = [...tablesNamed(sql, PREFIX), ...legacy];
  }

  /** Whether any incoming table has been created. */
  get areBegun(): boolean {
    return this.#begun.size > 0;
  }

  /** Whether obsolete tables remain to be emptied: those of earlier snapshots, or the node's replaced tables. */
  get areOldLeft(): boolean {
    return this.#old.areLeft || this.#leftovers.length > 0;
  }

  /** Removes part of the obsolete tables, in the caller's transaction. */
  removeSomeOld(): void {
    this.#retireLeftovers();
    this.#old.removeSome();
  }

  #retireLeftovers(): void {
    for (const name of this.#leftovers.splice(0)) if (hasTable(this.#sql, name)) this.#old.add(name);
  }

  /**
   * Throws `snapshot-unknown` for a table or a column that only a newer release has. `mayLack`: the state machine may have tables
   * that are not here yet.
   */
  check(rows: TableRows, mayLack = rows.isTagged === true || hasSqlState(this.#sql)): void {
    const { table, columns } = rows;
    if (columns.length > MAX_COLUMNS) throw unknownError(`${columns.length} columns in table ${table}`);
    if (isOwn(rows) && isReserved(table)) throw unknownError(`table ${table}`);
    if (!isOwn(rows) || !mayLack) this.#checkDefined(table, columns);
  }

  /**
   * Like `check`, for the snapshot's end frame, after all rows were added. `mayLack`: the state machine is not running here,
   * and creates its tables later.
   */
  checkEnd({ tables, schema }: SnapshotEnd, mayLack = false): void {
    for (const table of this.#staged.keys())
      if (!tables.includes(table)) throw unknownError(`table ${table}`);
    for (const table of tables) {
      const isDefined = defines(schema, table);
      if (isReserved(table) && (isDefined || !isBuiltIn(table))) throw unknownError(`table ${table}`);
      if (isDefined || (mayLack && !isBuiltIn(table))) continue;
      if (schema !== undefined && !isBuiltIn(table)) throw unknownError(`table ${table}`);
      this.#checkDefined(table, [...(this.#staged.get(table) ?? [])]);
    }
  }

  #checkDefined(table: string, columns: readonly string[]): void {
    if (!hasTable(this.#sql, table)) throw unknownError(`table ${table}`);
    const known = copiedColumns(this.#sql, table).map(foldCase);
    const unknown = columns.find((column) => !known.includes(foldCase(column)));
    if (unknown !== undefined) throw unknownError(`column ${unknown} in table ${table}`);
  }

  /**
   * Adds rows that were checked, in the caller's transaction. An entry may be there already, from an earlier sender: entries
   * never change.
   */
  add(rows: TableRows): void {
    const { table, columns } = rows;
    if (isOwn(rows)) {
      stageRows(this.#sql, this.#begin(STAGE), rows);
      this.#staged.set(table, new Set([...(this.#staged.get(table) ?? []), ...columns]));
    } else insertRows(this.#sql, this.#begin(table), rows);
  }

  /** Creates the incoming table with this node's definition, unless it exists. Returns its name. */
  #begin(table: string): string {
    const name = `${PREFIX}${table}`;
    if (this.#begun.has(table)) return name;
    this.#retireLeftovers();
    this.#begun.add(table);
    if (table === STAGE) createStage(this.#sql, name);
    else {
      // The pattern also accepts a quoted table name, which the definition has after a snapshot was installed.
      const definition = this.#sql.exec<{ sql: string }>(DEFINITION, table).one().sql;
      this.#sql.exec(definition.replace(/^CREATE TABLE\s+("\w+"|\w+)/, `CREATE TABLE ${name}`));
    }
    return name;
  }

  /**
   * Replaces the node's own tables, in the caller's transaction. Large tables of the state machine are completed when it is
   * opened next. Without `schema` they keep the definitions that they have here.
   */
  replaceOwn(tables: readonly string[], schema?: readonly SchemaObject[]): void {
    const sql = this.#sql;
    const own = tables.filter((table) => !isBuiltIn(table) || defines(schema, table));
    for (const table of tables) if (!own.includes(table)) this.#replace(table);
    if (own.length > 0 || schema !== undefined) {
      renameTable(sql, this.#begin(STAGE), STAGED);
      // Also replace state tables that the snapshot lacks, because a command may have dropped a table that this node still
      // has.
      const named = schema === undefined ? [] : namedTables(sql, this.#stateTables);
      planInstall(sql, [...own, ...named], schema);
      for (let step = 0; step < FIRST_STEPS && installSome(sql); step++);
    }
    this.#begun.clear();
    this.#staged.clear();
  }

  #replace(table: string): void {
    const incoming = this.#begin(table);
    const attached = attachedTo(this.#sql, table);
    this.#old.add(table);
    renameTable(this.#sql, incoming, table);
    for (const object of attached) this.#sql.exec(object.sql);
  }

  /** Marks all incoming tables except `kept` for removal, in the caller's transaction. */
  remove(kept?: string): void {
    this.#retireLeftovers();
    for (const name of tablesNamed(this.#sql, PREFIX)) {
      if (name !== `${PREFIX}${kept}`) this.#old.add(name);
    }
    this.#begun.clear();
    this.#staged.clear();
    if (kept !== undefined) this.#begun.add(kept);
  }
}

/** Whether the rows belong to a state machine's own table, which may have the same name as a table of the key-value store. */
function isOwn({ table, isTagged }: TableRows): boolean {
  return isTagged === true || !isBuiltIn(table);
}

function defines(schema: readonly SchemaObject[] | undefined, table: string): boolean {
  return schema?.some(({ type, name }) => type === "table" && foldCase(name) === foldCase(table)) ?? false;
}

function unknownError(what: string): RaftLiteError {
  const message = `it has what this release does not know, ${what.slice(0, 100)}: upgrade this node`;
  return new RaftLiteError("snapshot-unknown", message);
}
