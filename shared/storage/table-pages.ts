import type { SqlBinding, SqlStorage } from "./port.ts";
import { quoteName } from "./table-names.ts";
import type { TableRows } from "./table-rows.ts";
import type { KeyColumn } from "./table-schema.ts";
import { keyOf, rowidName, storedColumns } from "./table-schema.ts";

/**
 * Reads, fills and empties a table of any schema, a few milliseconds at a time.
 *
 * JavaScript cannot represent every SQLite value: 1 and 1.0 are the same number, integers end at 2^53, and text must be
 * valid Unicode. So values are *tagged* with their type in transit. A REAL becomes a number, an INTEGER a decimal string, a
 * TEXT bytes with the prefix "t", and a BLOB bytes with the prefix "b".
 */

/**
 * The most columns that a copied table may have. Inserting a row takes one binding for each column, and the storage port
 * allows 100 bindings in a statement.
 */
export const MAX_COLUMNS = 100;
const READ_ROWS = 512;
const READ_BYTES = 256 << 10;
const DELETE_ROWS = 1000;
const DELETE_BYTES = 4 << 20;

const tagged = (value: string) =>
  `CASE typeof(${value}) WHEN 'integer' THEN CAST(${value} AS TEXT) WHEN 'text' THEN CAST('t' || ${value} AS BLOB) ` +
  `WHEN 'blob' THEN CAST('b' || ${value} AS BLOB) ELSE ${value} END`;

const untagged = (value: string) =>
  `CASE typeof(${value}) WHEN 'text' THEN CAST(${value} AS INTEGER) WHEN 'blob' THEN ` +
  `iif(substr(${value}, 1, 1) = x'74', CAST(substr(${value}, 2) AS TEXT), substr(${value}, 2)) ELSE ${value} END`;

/** The rowid, if there is one, and the stored columns. */
export function copiedColumns(sql: SqlStorage, table: string): string[] {
  const rowid = rowidName(sql, table);
  return [...(rowid === null ? [] : [rowid]), ...storedColumns(sql, table)];
}

/** Yields all rows of a table in pages, with each value tagged with its SQLite type. The table must not change meanwhile. */
export function* readPages(sql: SqlStorage, table: string): Generator<TableRows, void> {
  const columns = copiedColumns(sql, table);
  const names = columns.map(quoteName);
  const key = keyOf(sql, table);
  const values = names.map((name, at) => `${tagged(`t.${name}`)} AS c${at}`).join(", ");
  let last: SqlBinding[] = [];
  // How many rows `countWithin` measures to size the next page. Measuring reads the rows, so the limit starts at 1 and is at
  // most twice the last page's row count. That avoids reading many large rows that will not fit.
  let limit = 1;
  // Keyset pagination, one key column at a time. With the key (a, b) and the last row (1, 5), first read `a = 1 AND b > 5`,
  // and when no such row is left, `a > 1`. `shared` is the number of columns compared with `=`, or -1 before the first row.
  for (let shared = -1; ;) {
    const bound = last.slice(0, shared + 1);
    const from = `FROM ${quoteName(table)} AS t ${after(key, bound)} ORDER BY ${orderOf(key.slice(Math.max(shared, 0)))}`;
    const count = countWithin(sql, names, `${from} LIMIT ${limit}`, bound, READ_BYTES);
    if (count === 0) {
      if (--shared < 0) return;
      continue;
    }
    const found = sql.exec(`SELECT ${values} ${from} LIMIT ${count}`, ...bound).toArray();
    const rows = found.map((row) => columns.map((_, at) => row[`c${at}`] ?? null));
    yield { table, columns, rows, isTagged: true };
    last = key.map(({ name }) => rows.at(-1)![names.indexOf(name)]!);
    shared = key.length - 1;
    limit = Math.min(READ_ROWS, 2 * count);
  }
}

function orderOf(key: readonly KeyColumn[]): string {
  return key.map((column) => `${collated(column)}${column.isDescending ? " DESC" : ""}`).join(", ");
}

function collated({ name, collation }: KeyColumn): string {
  return `t.${name} COLLATE ${quoteName(collation)}`;
}

/**
 * Builds a WHERE clause for keyset pagination. For the key (a, b) and the values (1, 5) it is `a = 1 AND b > 5`, with `<` if
 * b is descending.
 */
function after(key: readonly KeyColumn[], values: readonly SqlBinding[]): string {
  const terms = values.map((_, at) => {
    const operator = at < values.length - 1 ? "=" : key[at]!.isDescending ? "<" : ">";
    return `${collated(key[at]!)} ${operator} (SELECT ${untagged("v")} FROM (SELECT ? AS v))`;
  });
  return terms.length === 0 ? "" : `WHERE ${terms.join(" AND ")}`;
}

/**
 * Returns how many rows of the query `from` are needed to reach `bytes`, or the number of all its rows if they are smaller
 * in total.
 */
function countWithin(
  sql: SqlStorage,
  names: readonly string[],
  from: string,
  bindings: readonly SqlBinding[],
  bytes: number,
): number {
  const size = sumOf(names.map((name) => `coalesce(length(t.${name}), 0)`));
  const rows = sql.exec<{ size: number }>(`SELECT ${size} AS size ${from}`, ...bindings).toArray();
  let count = 0;
  for (let sum = 0; count < rows.length && sum < bytes; count++) sum += rows[count]!.size;
  return count;
}

/** Builds an SQL sum as a balanced tree, because a Durable Object limits the depth of an expression to 100. */
function sumOf(terms: readonly string[]): string {
  const half = terms.length >> 1;
  return half === 0 ? terms[0]! : `(${sumOf(terms.slice(0, half))} + ${sumOf(terms.slice(half))})`;
}

/** Inserts rows into `table`. Duplicate rows are ignored unless `isTagged` is set. */
export function insertRows(sql: SqlStorage, table: string, { columns, rows, isTagged }: TableRows): void {
  const into = `INTO ${quoteName(table)} (${columns.map(quoteName).join(", ")})`;
  const places = `(${columns.map(() => "?").join(", ")})`;
  const values = columns.map((_, at) => untagged(`column${at + 1}`)).join(", ");
  const together = Math.floor(MAX_COLUMNS / columns.length);
  let query = "";
  for (let first = 0; first < rows.length; first += together) {
    const count = Math.min(together, rows.length - first);
    if (first === 0 || count < together) {
      const list = `VALUES ${Array(count).fill(places).join(", ")}`;
      query = isTagged
        ? `INSERT OR ABORT ${into} SELECT ${values} FROM (${list})`
        : `INSERT OR IGNORE ${into} ${list}`;
    }
    // Not `flat`, which takes several times as long.
    const bindings: SqlBinding[] = [];
    for (let at = first; at < first + count; at++) for (const value of rows[at]!) bindings.push(value);
    sql.exec(query, ...bindings);
  }
}

/**
 * Deletes the next batch of a table's rows. Returns false if the table is empty, or has no key by which a batch could be
 * selected. The caller then drops the table.
 */
export function deleteSome(sql: SqlStorage, table: string): boolean {
  const key = keyOf(sql, table);
  if (key.length === 0) return false;
  const from = `FROM ${quoteName(table)} AS t ORDER BY ${orderOf(key)}`;
  const names = storedColumns(sql, table).map(quoteName);
  const count = countWithin(sql, names, `${from} LIMIT ${DELETE_ROWS}`, [], DELETE_BYTES);
  if (count === 0) return false;
  const list = key.map(({ name }) => name).join(", ");
  // Select the keys with the collation of the primary key. With another collation, SQLite could not use that index for the
  // DELETE, and would scan the whole table.
  const keys = `SELECT ${key.map(collated).join(", ")} ${from} LIMIT ${count}`;
  sql.exec(`DELETE FROM ${quoteName(table)} WHERE (${list}) IN (${keys})`);
  return true;
}
