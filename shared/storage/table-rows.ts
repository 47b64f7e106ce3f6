import type { SqlBinding, SqlStorage } from "./port.ts";

/** Some rows of a table, each with its values in the order of `columns`. */
export interface TableRows {
  readonly table: string;
  readonly columns: readonly string[];
  readonly rows: readonly (readonly SqlBinding[])[];
  /**
   * True if the values are tagged with their SQLite types (table-pages.ts). Only the node sets this field, never a state
   * machine.
   */
  readonly isTagged?: boolean;
}

export interface TableToRead {
  readonly table: string;
  /** The first column is the key, by which the rows are sorted. */
  readonly columns: readonly string[];
  /** A value below all keys. */
  readonly first: SqlBinding;
  /** How many rows one query reads. */
  readonly together: number;
}

/** The rows with keys after `after`, and up to `upTo` if that is given. The table may change while they are read. */
export function* readTable(
  sql: SqlStorage,
  { table, columns, first, together }: TableToRead,
  after: SqlBinding = first,
  upTo: number = Number.MAX_SAFE_INTEGER,
): Generator<TableRows, void> {
  const [key] = columns as [string];
  const isNumber = typeof after === "number";
  const query =
    `SELECT ${columns.join(", ")} FROM ${table} WHERE ${key} > ?` +
    `${isNumber ? ` AND ${key} <= ?` : ""} ORDER BY ${key} LIMIT ${together}`;
  for (let last = after; ;) {
    const found = sql.exec(query, ...(isNumber ? [last, upTo] : [last])).toArray();
    const rows = found.map((row) => columns.map((column) => row[column]!));
    if (rows.length > 0) yield { table, columns, rows };
    if (rows.length < together) return;
    last = rows.at(-1)![0]!;
  }
}
