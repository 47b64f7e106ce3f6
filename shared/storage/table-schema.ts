import type { SqlStorage, SqlValue } from "./port.ts";
import { foldCase, quoteName } from "./table-names.ts";

/** A table, index, view or trigger, with the statement that creates it. */
export type SchemaObject = {
  readonly type: string;
  readonly name: string;
  /** The table or view that an index or a trigger belongs to. Otherwise the same as `name`. */
  readonly table: string;
  readonly sql: string;
  /** The AUTOINCREMENT counter of a table, in decimal digits. */
  readonly sequence?: string;
};

export interface KeyColumn {
  /** The column's name, quoted for SQL. */
  readonly name: string;
  readonly collation: string;
  readonly isDescending: boolean;
}

export type ForeignKey = { id: number; parent: string; column: string; onDelete: string };

const OBJECTS =
  'SELECT type, name, tbl_name AS "table", sql FROM sqlite_master WHERE sql IS NOT NULL ORDER BY rowid';
const ROWID_NAMES = ["rowid", "_rowid_", "oid"];
/** Matches the possible identifiers in an SQL statement: names in any kind of quotes, and bare words. */
const NAMES = /"((?:[^"]|"")*)"|`([^`]*)`|\[([^\]]*)\]|'((?:[^']|'')*)'|([\w$\u0080-\uffff]+)/g;

/** Returns all schema objects in order of creation, which determines the order in which triggers fire. */
export function schemaObjects(sql: SqlStorage): SchemaObject[] {
  return sql.exec<Omit<SchemaObject, "sequence">>(OBJECTS).toArray();
}

export function tableNames(sql: SqlStorage): string[] {
  return schemaObjects(sql).flatMap(({ type, name }) => (type === "table" ? [name] : []));
}

/** The indexes and triggers of a table. */
export function attachedTo(sql: SqlStorage, table: string): SchemaObject[] {
  return schemaObjects(sql).filter((one) => one.table === table && one.type !== "table");
}

export function isVirtual({ sql }: SchemaObject): boolean {
  return /^CREATE VIRTUAL/i.test(sql);
}

export function hasTable(sql: SqlStorage, name: string): boolean {
  const query = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = ? COLLATE NOCASE";
  return sql.exec(query, name).toArray().length > 0;
}

/** Returns the named tables and views, the views that read them, and the indexes and triggers of all these. */
export function schemaOf(sql: SqlStorage, names: readonly string[]): SchemaObject[] {
  const all = schemaObjects(sql);
  const chosen = new Set(names.map(foldCase));
  for (let before = 0; before < chosen.size;) {
    before = chosen.size;
    for (const view of all) {
      if (view.type === "view" && namesIn(view.sql).some((name) => chosen.has(name)))
        chosen.add(foldCase(view.name));
    }
  }
  const counters = "SELECT name, CAST(seq AS TEXT) AS seq FROM sqlite_sequence";
  const sequences = hasTable(sql, "sqlite_sequence")
    ? sql.exec<{ name: string; seq: string }>(counters).toArray()
    : [];
  return all
    .filter(({ table }) => chosen.has(foldCase(table)))
    .map((object) => {
      const counter = object.type === "table" && sequences.find(({ name }) => name === object.name);
      return counter ? { ...object, sequence: counter.seq } : object;
    });
}

function namesIn(statement: string): string[] {
  return [...statement.matchAll(NAMES)].map((match) =>
    foldCase(match[1]?.replaceAll('""', '"') ?? match[2] ?? match[3] ?? match[4] ?? match[5]!),
  );
}

type Column = { name: string; pk: number; hidden: number };

/**
 * Runs a pragma that describes a table. Uses the statement form, because Cloudflare does not document functions such as
 * `pragma_table_xinfo`.
 */
function describe<Row extends Record<string, SqlValue>>(
  sql: SqlStorage,
  pragma: "table_xinfo" | "index_xinfo" | "foreign_key_list",
  table: string,
): Row[] {
  return sql.exec<Row>(`PRAGMA ${pragma}(${quoteName(table)})`).toArray();
}

/**
 * Returns a table's columns. `pk` is a column's position in the primary key, or 0. `hidden` is non-zero for a generated
 * column.
 */
export function columnsOf(sql: SqlStorage, table: string): Column[] {
  return describe(sql, "table_xinfo", table);
}

/** The columns that take values: all but generated ones. */
export function storedColumns(sql: SqlStorage, table: string): string[] {
  return columnsOf(sql, table).flatMap(({ name, hidden }) => (hidden ? [] : name));
}

/** Returns a name that selects the rowid, or null if the table has no rowid or its columns shadow all rowid aliases. */
export function rowidName(sql: SqlStorage, table: string): string | null {
  if (clusteredKey(sql, table).length > 0) return null;
  const columns = columnsOf(sql, table);
  return ROWID_NAMES.find((rowid) => columns.every(({ name }) => foldCase(name) !== rowid)) ?? null;
}

/**
 * Returns the columns by which SQLite sorts the table's rows. The result is empty if the table has a rowid that cannot be
 * selected.
 */
export function keyOf(sql: SqlStorage, table: string): KeyColumn[] {
  const rowid = rowidName(sql, table);
  if (rowid === null) return clusteredKey(sql, table);
  return [{ name: quoteName(rowid), collation: "BINARY", isDescending: false }];
}

/** The primary key of a table WITHOUT ROWID. Empty for other tables. */
function clusteredKey(sql: SqlStorage, table: string): KeyColumn[] {
  return describe<{ name: string; coll: string; desc: number; key: number }>(sql, "index_xinfo", table)
    .filter(({ key }) => key === 1)
    .map(({ name, coll, desc }) => ({ name: quoteName(name), collation: coll, isDescending: desc === 1 }));
}

/** One item for each column of each foreign key. The names of parents are in lower case. */
export function foreignKeys(sql: SqlStorage, table: string): ForeignKey[] {
  type Row = { id: number; table: string; from: string; on_delete: string };
  return describe<Row>(sql, "foreign_key_list", table).map((row) => ({
    id: row.id,
    parent: foldCase(row.table),
    column: row.from,
    onDelete: row.on_delete,
  }));
}

/** The foreign keys of all tables, as the names of child and parent in lower case. */
export function references(sql: SqlStorage): { child: string; parent: string }[] {
  return schemaObjects(sql)
    .filter((object) => object.type === "table" && /references/i.test(object.sql))
    .flatMap(({ name }) => foreignKeys(sql, name).map(({ parent }) => ({ child: foldCase(name), parent })));
}

export function dropObjects(sql: SqlStorage, objects: readonly SchemaObject[]): void {
  for (const { type, name } of objects) sql.exec(`DROP ${type} IF EXISTS ${quoteName(name)}`);
}

/**
 * Renames a table, but leaves views and triggers referring to the old name, which a replacement table may take. SQLite would
 * rewrite them to the new name, so they are dropped first and recreated afterwards. Must run in a transaction, because a
 * crash in between would lose them.
 */
export function renameTable(sql: SqlStorage, from: string, to: string): void {
  const all = schemaObjects(sql).filter(({ type }) => type === "view" || type === "trigger");
  dropObjects(sql, all);
  sql.exec(`ALTER TABLE ${quoteName(from)} RENAME TO ${quoteName(to)}`);
  for (const object of all) sql.exec(object.sql);
}
