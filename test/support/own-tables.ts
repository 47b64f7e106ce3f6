import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { LogEntry } from "../../shared/storage/entry.ts";
import type { DurableStorage, SqlStorage } from "../../shared/storage/port.ts";
import type { StateTables } from "../../shared/storage/table-names.ts";
import { isReserved, quoteName } from "../../shared/storage/table-names.ts";
import { copiedColumns } from "../../shared/storage/table-pages.ts";
import { hasTable, schemaObjects } from "../../shared/storage/table-schema.ts";

/** A state machine whose commands are SQL. It has no `close`, and `open` keeps what is not flushed. */
export class Statements implements StateMachine {
  readonly stateTables: StateTables;
  readonly unwritten: string[] = [];
  #sql!: SqlStorage;

  constructor(stateTables: StateTables = (name) => name !== "local") {
    this.stateTables = stateTables;
  }

  open({ sql }: DurableStorage): void {
    this.#sql = sql;
  }

  apply({ data }: LogEntry): void {
    this.unwritten.push(new TextDecoder().decode(data.bytes));
  }

  flush(): void {
    for (const statement of this.unwritten.splice(0)) this.#sql.exec(statement);
  }

  describe(): string {
    return "SQL";
  }
}

export const upTo = (count: number) =>
  `(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count}) SELECT i FROM n)`;
const WIDE = Array.from({ length: 99 }, (_, at) => `c${at} DEFAULT ${at}`).join(", ");

/** Creates and fills tables of many kinds. */
export const MANY_KINDS = [
  `CREATE TABLE "Order ""2""" ("group" TEXT, "Unit price" REAL, c0, CHECK ("Order ""2"""."group" <> ''))`,
  `INSERT INTO "Order ""2""" (rowid, "group", "Unit price", c0) VALUES
    (-5, 'a', -1.5, 1), (7, 'a', 9e999, 1.0), (8, NULL, NULL, x''), (9, 'b', 0, ''), (10, 'b', 0.1, x'7400ff'),
    (11, 'c', 1, 'a' || char(0) || 'b'), (12, 'c', 1, CAST(x'ff' AS TEXT)), (9007199254740993, 'd', 2, -9223372036854775808)`,
  "CREATE TABLE pairs (a TEXT COLLATE NOCASE, b, PRIMARY KEY (a COLLATE BINARY DESC, b)) WITHOUT ROWID",
  `INSERT INTO pairs SELECT char(65 + i % 2 * 32), CASE i % 3 WHEN 0 THEN i WHEN 1 THEN '' || i ELSE CAST(i AS BLOB) END FROM ${upTo(1500)}`,
  "CREATE TABLE lines (id INTEGER PRIMARY KEY, code TEXT REFERENCES orders (code) ON DELETE RESTRICT)",
  "CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT, code TEXT, twice AS (2 * id) STORED, next AS (id + 1))",
  "CREATE UNIQUE INDEX orders_by_code ON orders (code)",
  "CREATE INDEX some_lines ON lines (lower(code)) WHERE id > 5",
  "CREATE TABLE incoming_orders (what TEXT)",
  "CREATE TRIGGER added AFTER INSERT ON orders BEGIN INSERT INTO incoming_orders VALUES (new.code); END",
  `INSERT INTO orders (code) SELECT 'o' || i FROM ${upTo(1200)}`,
  "DELETE FROM orders WHERE id > 1100",
  "CREATE TRIGGER kept BEFORE DELETE ON orders BEGIN SELECT RAISE(ABORT, 'orders stay'); END",
  "INSERT INTO lines SELECT id, code FROM orders",
  "CREATE VIEW codes AS SELECT code FROM orders",
  "CREATE TRIGGER by_view INSTEAD OF INSERT ON codes BEGIN INSERT INTO orders (code) VALUES (new.code); END",
  "CREATE TABLE chain (id INTEGER PRIMARY KEY, next REFERENCES chain ON DELETE CASCADE)",
  `INSERT INTO chain SELECT i, nullif(i + 1, 1201) FROM ${upTo(1200)}`,
  "CREATE TABLE back (id INTEGER PRIMARY KEY, before REFERENCES back ON DELETE CASCADE)",
  `INSERT INTO back SELECT i, nullif(i - 1, 0) FROM ${upTo(1200)}`,
  "CREATE TABLE teams (id INTEGER PRIMARY KEY, lead REFERENCES people ON DELETE RESTRICT)",
  "CREATE TABLE people (id INTEGER PRIMARY KEY, team NOT NULL REFERENCES teams)",
  "INSERT INTO teams VALUES (1, NULL); INSERT INTO people VALUES (1, 1); UPDATE teams SET lead = 1",
  "CREATE TABLE keys (rowid TEXT, body BLOB) STRICT",
  `INSERT INTO keys SELECT 'same', zeroblob(1200000) FROM ${upTo(2)}`,
  "CREATE TABLE old_2024 (id INTEGER PRIMARY KEY AUTOINCREMENT)",
  "INSERT INTO old_2024 VALUES (41); DELETE FROM old_2024",
  `CREATE TABLE wide (${WIDE}); INSERT INTO wide DEFAULT VALUES`,
];

/** Dumps the definitions, counters and exact values of all tables except the node's own. */
export function dumpTables(sql: SqlStorage): Record<string, unknown> {
  const dump: Record<string, unknown> = {};
  for (const { type, name, table, sql: definition } of schemaObjects(sql)) {
    if (isReserved(table) || name === "local") continue;
    dump[name] = definition;
    if (type !== "table") continue;
    const values = copiedColumns(sql, name)
      .map(quoteName)
      .map((column) => `typeof(${column}) || length(${column}) || substr(hex(${column}), 1, 60)`)
      .map((value, at) => `${value} AS v${at}`);
    const rows = sql.exec(`SELECT ${values.join(", ")} FROM ${quoteName(name)}`).toArray();
    dump[`rows of ${name}`] = rows.map((row) => Object.values(row).join()).sort();
  }
  if (hasTable(sql, "sqlite_sequence"))
    dump.counters = sql.exec("SELECT * FROM sqlite_sequence ORDER BY name").toArray();
  return dump;
}
