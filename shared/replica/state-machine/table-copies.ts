import { RaftLiteError } from "../../errors.ts";
import type { SqlStorage } from "../../storage/port.ts";
import type { StateTables } from "../../storage/table-names.ts";
import { foldCase, isBuiltIn, isNamedBy, isReserved } from "../../storage/table-names.ts";
import { copiedColumns, MAX_COLUMNS, readPages } from "../../storage/table-pages.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { SchemaObject } from "../../storage/table-schema.ts";
import {
  hasTable,
  isVirtual,
  keyOf,
  references,
  schemaObjects,
  schemaOf,
} from "../../storage/table-schema.ts";
import type { StateCopy } from "./state-machine.ts";

/**
 * Limits the memory of unflushed commands, which pile up because flushes are blocked while tables are copied. The copy is
 * aborted if those commands exceed this size plus the bytes copied so far.
 */
const HELD_BYTES = 32 << 20;
/** The memory overhead of an unflushed command, added to its size. */
const COMMAND_WEIGHT_BYTES = 128;
/** A page of rows must fit into a snapshot frame, which holds at most 64 MB. */
const MAX_PAGE_BYTES = 60 << 20;

/** A copy, with the definitions of the state machine's own tables as of the call of `late`. */
export interface DescribedCopy extends StateCopy {
  schema?(): readonly SchemaObject[] | undefined;
}

/**
 * Makes consistent copies of the tables in `stateTables`. Only the state machine's `flush` writes to these tables, so the
 * node suspends flushes while a copy is read. Commands are still applied and answered: they are durable in the log, and
 * their changes wait in memory. To bound that memory, a copy is aborted if it is read more slowly than commands arrive.
 */
export class TableCopies {
  readonly #sql: SqlStorage;
  readonly #tables: StateTables;
  /** The copies that are being read, each with the bytes that it has read. */
  readonly #open = new Set<{ bytes: number }>();
  #heldBytes = 0;

  constructor(sql: SqlStorage, tables: StateTables) {
    this.#sql = sql;
    this.#tables = tables;
  }

  /** Whether the state machine must not be flushed now. */
  get areRead(): boolean {
    return this.#open.size > 0;
  }

  recordApplied(bytes: number): void {
    if (!this.areRead) return;
    this.#heldBytes += bytes + COMMAND_WEIGHT_BYTES;
    for (const copy of this.#open) if (this.#heldBytes > HELD_BYTES + copy.bytes) this.#open.delete(copy);
  }

  recordFlushed(): void {
    this.#heldBytes = 0;
  }

  /** Why the tables cannot be copied; null: they can. */
  findProblem(): string | null {
    const sql = this.#sql;
    const reserved = typeof this.#tables === "function" ? undefined : this.#tables.find(isReserved);
    if (reserved !== undefined) return `the name of table ${reserved} is reserved`;
    const names = namedTables(sql, this.#tables);
    for (const object of schemaOf(sql, names)) {
      const { type, name } = object;
      if (type !== "table") continue;
      if (isVirtual(object)) return `table ${name} is a virtual table`;
      if (keyOf(sql, name).length === 0) return `table ${name} has columns named rowid, _rowid_ and oid`;
      if (copiedColumns(sql, name).length > MAX_COLUMNS)
        return `table ${name} has more than ${MAX_COLUMNS} columns, its rowid included`;
    }
    const key = crossingKeys(sql, names)[0];
    if (key === undefined) return null;
    return `table ${key.child} has a foreign key to ${key.parent}, and stateTables names only one of them`;
  }

  /** Begins a copy. Throws `no-copy`. Reading the copy may throw `no-copy` or `copy-too-slow`. */
  begin(): DescribedCopy {
    this.#check();
    const copy = { bytes: 0 };
    const tables: string[] = [];
    let schema: SchemaObject[] = [];
    return {
      tables,
      early: [],
      late: () => {
        this.#check();
        schema = schemaOf(this.#sql, namedTables(this.#sql, this.#tables));
        for (const { type, name } of schema) if (type === "table") tables.push(name);
        this.#open.add(copy);
        return this.#read(tables, copy);
      },
      schema: () => schema,
      end: () => this.#open.delete(copy),
    };
  }

  #check(): void {
    const problem = this.findProblem();
    if (problem !== null) throw cannotCopyError(problem);
  }

  *#read(tables: readonly string[], copy: { bytes: number }): Generator<TableRows, void> {
    for (const table of tables) {
      for (const pages = readPages(this.#sql, table); ;) {
        if (!this.#open.has(copy)) throw tooSlowError();
        const { done, value } = pages.next();
        if (done) break;
        const bytes = bytesOf(value);
        if (bytes > MAX_PAGE_BYTES) throw cannotCopyError(`table ${table} has a row of more than 60 MB`);
        copy.bytes += bytes;
        yield value;
      }
    }
    this.#open.delete(copy);
  }
}

/** Wraps the result of a state machine's own `copy` method, and adds the definitions of the copied tables. */
export function describeCopy(sql: SqlStorage, copy: StateCopy): DescribedCopy {
  return {
    get tables() {
      return copy.tables;
    },
    early: copy.early,
    late: () => copy.late(),
    ...(copy.contains && { contains: () => copy.contains!() }),
    end: () => copy.end(),
    schema() {
      const own = copy.tables.filter((table) => !isBuiltIn(table));
      if (own.length === 0) return undefined;
      const keys = crossingKeys(sql, own);
      const outside = keys.find(({ parent }) => isNamedBy(own, parent));
      if (outside !== undefined)
        throw cannotCopyError(
          `table ${outside.child} has a foreign key to ${outside.parent}, and is not copied`,
        );
      // Send no table definitions if they would be incomplete: a foreign key refers to a table outside the copy, or a listed
      // table does not exist. The receiver then uses the tables that its own state machine creates.
      return keys.length === 0 && own.every((table) => hasTable(sql, table)) ? schemaOf(sql, own) : undefined;
    },
  };
}

/** The tables and views among `tables` that exist. */
export function namedTables(sql: SqlStorage, tables: StateTables): string[] {
  return schemaObjects(sql)
    .filter(({ type, name }) => (type === "table" || type === "view") && isNamedBy(tables, name))
    .map(({ name }) => name);
}

/** The foreign keys between one of these tables and a table that is not among them. */
function crossingKeys(sql: SqlStorage, tables: readonly string[]): { child: string; parent: string }[] {
  const names = new Set(tables.map(foldCase));
  return references(sql).filter(({ child, parent }) => names.has(child) !== names.has(parent));
}

function bytesOf({ rows }: TableRows): number {
  let bytes = 0;
  for (const row of rows)
    for (const value of row) bytes += 8 + (value instanceof ArrayBuffer ? value.byteLength : 0);
  return bytes;
}

/** Whether an error aborts only one copy, without failing the node. */
export function endsOnlyCopy(error: unknown): error is RaftLiteError {
  return error instanceof RaftLiteError && ["no-copy", "copy-too-slow", "log-changed"].includes(error.code);
}

function cannotCopyError(problem: string): RaftLiteError {
  return new RaftLiteError("no-copy", `the state machine's tables cannot be copied: ${problem}`, {
    status: 501,
  });
}

function tooSlowError(): RaftLiteError {
  const message = "the copy of the state machine's tables was read more slowly than new commands came";
  return new RaftLiteError("copy-too-slow", message, { status: 503 });
}
