import type { StatementSync } from "node:sqlite";
import { DatabaseSync } from "node:sqlite";
import { FIRST_CLUSTER_VERSION } from "../../../shared/raft/cluster-version.ts";
import type { Command } from "../../../shared/replica/state-machine/command.ts";
import type { LogEntry } from "../../../shared/storage/entry.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import { bindEntry, ENTRY_COLUMNS } from "../../../shared/storage/entry-row.ts";
import { WHOLE_LOG } from "../../../shared/storage/log-start.ts";
import { sweepStep } from "../../../shared/storage/log-sweep.ts";
import type {
  DurableStorage,
  SqlBinding,
  SqlCursor,
  SqlStorage,
  SqlValue,
} from "../../../shared/storage/port.ts";
import { toSqlite } from "../../../shared/storage/sqlite.ts";
import type { Operation } from "../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../shared/store/commands/operations.ts";
import type { ApplyResult } from "../../../shared/store/key-value-store.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import type { KeyChange } from "../../../shared/store/keys/key-state.ts";
import type { KeySpaceLimits } from "../../../shared/store/memory/key-cache.ts";
import { ChangeLog } from "../../../shared/store/tables/change-log.ts";
import { utf8 } from "./text.ts";

export { text, utf8 } from "./text.ts";

const ENTRIES = `CREATE TABLE entries (
  idx INTEGER PRIMARY KEY, term INTEGER NOT NULL, kind INTEGER NOT NULL, schema INTEGER NOT NULL, time INTEGER NOT NULL,
  ordinal INTEGER NOT NULL, origin_node TEXT, origin_boot INTEGER, origin_sequence INTEGER, origin_floor INTEGER,
  checksum INTEGER NOT NULL, body BLOB NOT NULL)`;

const FIRST_SEGMENT = "SELECT coalesce(min(id), 1) AS id FROM change_segments";

/** Implements the part of `DurableStorage` that the store needs, on a private database. */
export class TestStorage implements DurableStorage {
  readonly database: DatabaseSync;
  readonly sql: SqlStorage;
  readonly #statements = new Map<string, StatementSync>();

  constructor(path = ":memory:") {
    this.database = new DatabaseSync(path);
    this.database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF");
    this.database.exec(ENTRIES);
    this.sql = {
      exec: <Row extends Record<string, SqlValue>>(query: string, ...bindings: SqlBinding[]) =>
        this.#exec<Row>(query, bindings),
      databaseSize: 0,
    };
  }

  transactionSync<Result>(work: () => Result): Result {
    this.database.exec("BEGIN");
    try {
      const result = work();
      this.database.exec("COMMIT");
      return result;
    } catch (error) {
      this.database.exec("ROLLBACK");
      throw error;
    }
  }

  sync(): Promise<void> {
    return Promise.resolve();
  }

  #exec<Row extends Record<string, SqlValue>>(query: string, bindings: SqlBinding[]): SqlCursor<Row> {
    if (bindings.length > 100) throw new Error("more than 100 bindings");
    if (bindings.length === 0 && query.includes(";")) {
      this.database.exec(query);
      return cursor([]);
    }
    let statement = this.#statements.get(query);
    if (statement === undefined) {
      statement = this.database.prepare(query);
      this.#statements.set(query, statement);
    }
    const rows = statement.all(...bindings.map(toSqlite));
    for (const row of rows) {
      for (const [name, value] of Object.entries(row)) {
        if (value instanceof Uint8Array) row[name] = value.slice().buffer as never;
      }
    }
    return cursor(rows as Row[]);
  }
}

function cursor<Row extends Record<string, SqlValue>>(rows: Row[]): SqlCursor<Row> {
  return {
    toArray: () => rows,
    one: () => {
      if (rows.length !== 1) throw new Error(`${rows.length} rows where one was expected`);
      return rows[0]!;
    },
    [Symbol.iterator]: () => rows[Symbol.iterator](),
  };
}

export function commandEntry(index: number, schema: number, bytes: Uint8Array, time = 0): LogEntry {
  return {
    index,
    term: 1,
    kind: "command",
    size: bytes.length,
    ordinal: index - 1,
    data: { time, origin: null, schema, bytes },
  };
}

/** A log and a store, driven as a node drives them: each entry is written to the log before it is applied. */
export class Bench {
  readonly storage: TestStorage;
  store: KeyValueStore;
  /** Index of the last entry in the log. */
  last = 0;
  /** The applied index that was flushed. */
  durable = 0;
  /** The time of the next entries. */
  time = 0;
  readonly #log: LogEntry[] = [];
  #search: { steps: ReturnType<KeyValueStore["neededEntries"]>; upTo: number } | null = null;
  readonly #limits: Partial<KeySpaceLimits>;
  #clusterVersion = FIRST_CLUSTER_VERSION;

  /** With the default `limits`, every flush brings the key table up to date. */
  constructor(limits: Partial<KeySpaceLimits> = { dirtyKeys: 1, dirtyChanges: 1, keysPerFlush: 1e6 }) {
    this.storage = new TestStorage();
    this.#limits = limits;
    this.store = new KeyValueStore(limits);
    this.store.open(this.storage, 0);
  }

  /** Sets the cluster version. Call it before the first entry, so that it applies to the whole log. */
  atClusterVersion(level: number): this {
    this.#clusterVersion = level;
    this.store.followLevel(level);
    return this;
  }

  append(schema: number, bytes: Uint8Array): LogEntry {
    const entry = commandEntry(++this.last, schema, bytes, this.time);
    this.#log.push(entry);
    const row: SqlBinding[] = [];
    bindEntry(entry, bytes, row);
    this.storage.sql.exec(`INSERT INTO entries (${ENTRY_COLUMNS}) VALUES (${row.map(() => "?")})`, ...row);
    return entry;
  }

  /** Appends and applies a text command without validating it. */
  command(command: string): ApplyResult {
    return this.store.apply(this.append(TEXT_SCHEMA, utf8(command)));
  }

  /** Appends and applies operations as one entry. */
  operations(operations: readonly Operation[], atomic = false): ApplyResult {
    return this.execute({ schema: OPERATIONS_SCHEMA, bytes: encodeOperations({ atomic, operations }) });
  }

  /** Appends, prepares and applies any command. */
  execute({ schema, bytes }: Command): ApplyResult {
    const entry = this.append(schema, bytes);
    // Flush between the steps, because a node may flush earlier entries at any time.
    while (!this.store.prepare(entry)) this.flush(entry.index - 1);
    return this.store.apply(entry);
  }

  flush(applied: number = this.last): void {
    this.storage.transactionSync(() => this.store.flush());
    this.durable = applied;
  }

  /** Simulates a crash: reopens the store and reapplies the entries after the last flush. Returns their results. */
  crash(): ApplyResult[] {
    this.#search = null;
    this.store = new KeyValueStore(this.#limits);
    this.store.followLevel(this.#clusterVersion);
    this.store.open(this.storage, this.durable);
    return this.#log.slice(this.durable).map((entry) => this.store.apply(entry));
  }

  /**
   * Runs one step of compaction. The first step flushes. The last step, once all needed entries are found, removes the other
   * entries.
   */
  compact(): void {
    if (this.#search === null) {
      this.flush();
      this.#search = { steps: this.store.neededEntries(this.durable), upTo: this.durable };
    }
    const { steps, upTo } = this.#search;
    const next = steps.next();
    if (!next.done) return;
    this.#search = null;
    const start = { ...WHOLE_LOG, index: upTo };
    for (let from = 0; from < upTo;)
      from = sweepStep(this.storage.sql, start, from, upTo, next.value).lastScanned;
  }

  /** Removes some tombstones of deletions up to entry `upTo`, which must be flushed. */
  removeTombstones(upTo: number): boolean {
    return this.storage.transactionSync(() => this.store.compactStep(upTo));
  }

  /** The changes that are in the tables, in their order. */
  changes(): KeyChange[] {
    const [{ id }] = this.storage.sql.exec<{ id: number }>(FIRST_SEGMENT).toArray() as [{ id: number }];
    return [...new ChangeLog(this.storage.sql, null).from(id)].flat();
  }

  /** Returns a table's rows in a comparable form. Selects all columns by default. */
  rows(
    table: "keys" | "keys_written" | "change_segments" | "prefix_deletions" | "raft_expiries",
    columns = "*",
  ): Record<string, SqlValue | string>[] {
    return this.storage.database
      .prepare(`SELECT ${columns} FROM ${table}`)
      .all()
      .map((row) =>
        Object.fromEntries(
          Object.entries(row).map(([name, value]) => [
            name,
            value instanceof Uint8Array ? Buffer.from(value).toString("hex") : (value as SqlValue),
          ]),
        ),
      );
  }
}

export const put = (
  key: string,
  value: string | Uint8Array,
  options: { flags?: number; cas?: number } = {},
): Operation => ({
  type: "put",
  key,
  value: typeof value === "string" ? utf8(value) : value,
  flags: options.flags ?? 0,
  cas: options.cas ?? null,
});

export const del = (key: string, options: { cas?: number; recurse?: boolean } = {}): Operation => ({
  type: "delete",
  key,
  recurse: options.recurse ?? false,
  cas: options.cas ?? null,
});
