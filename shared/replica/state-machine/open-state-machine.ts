import type { LogIndex } from "../../raft/types.ts";
import type { DurableStorage, SqlStorage } from "../../storage/port.ts";
import { isNamedBy, isReserved, SCRATCH_PREFIX } from "../../storage/table-names.ts";
import { hasTable, tableNames } from "../../storage/table-schema.ts";
import { installSome, isInstalling, notInstalledError, undefinedTables } from "./staged-tables.ts";
import type { StateMachine } from "./state-machine.ts";

/**
 * A marker table that exists if the state machine keeps its state in its own SQL tables. Its rows name the tables that a
 * backup must omit. The list is stored because an offline backup runs without the user's program, and so cannot read
 * `stateTables`.
 */
const SQL_STATE = "raft_sql_state";
/**
 * A table that holds the new cluster's first index after an offline restore. The restore runs without the user's program, so
 * the program's next start calls `beginNewCluster` with that index, and drops the table.
 */
const NEW_CLUSTER = `${SCRATCH_PREFIX}begin_anew`;
/** The installation steps between two syncs. A sync lets the storage truncate its write-ahead log. */
const STEPS_PER_SYNC = 64;

/**
 * Finishes any pending snapshot installation or restore, and opens the state machine, step by step. `isOffline` is set for
 * an offline backup or restore, where `stateMachine` may be a placeholder for the user's. If some tables can be created only
 * by the user's `open`, the installation then waits until the user's program starts.
 */
export function* openStateMachine(
  stateMachine: StateMachine,
  storage: DurableStorage,
  applied: LogIndex,
  fail: (error: unknown) => void,
  isOffline: boolean,
  checkKind?: () => void,
): Generator<void, void> {
  const { sql } = storage;
  function* open(index: LogIndex): Generator<void, void> {
    if (stateMachine.opening === undefined) stateMachine.open(storage, index, fail);
    else yield* stateMachine.opening(storage, index, fail);
  }
  // The snapshot lacks some table definitions. Open the state machine once, only so that it creates those tables.
  if (!isOffline && undefinedTables(sql).length > 0) {
    yield* open(0);
    stateMachine.close?.();
    const [table] = undefinedTables(sql);
    if (table !== undefined)
      throw notInstalledError(
        `the backup has no definition of table ${table}, and \`open\` does not create it`,
      );
  }
  for (let step = 1; isInstalling(sql) && storage.transactionSync(() => installSome(sql)); step++) {
    // The error can be ignored here, because the final sync of the startup then fails too.
    if (!isOffline && step % STEPS_PER_SYNC === 0) storage.sync().catch(() => undefined);
    yield;
  }
  yield* open(applied);
  checkKind?.();
  if (!isOffline && hasTable(sql, NEW_CLUSTER)) {
    storage.transactionSync(() => {
      stateMachine.beginNewCluster?.(sql.exec<{ idx: number }>(`SELECT idx FROM ${NEW_CLUSTER}`).one().idx);
      sql.exec(`DROP TABLE ${NEW_CLUSTER}`);
    });
    if (stateMachine.beginNewCluster !== undefined) {
      stateMachine.close?.();
      yield* open(applied);
    }
  }
  // Record which tables belong to the state. An offline backup or restore keeps an existing record, because its placeholder
  // state machine does not know the user's tables.
  if (!isOffline || !hasSqlState(sql)) recordSqlState(storage, stateMachine);
}

function recordSqlState(storage: DurableStorage, { volatile, stateTables, copy }: StateMachine): void {
  const { sql } = storage;
  // The key-value store has a `copy` too, but its tables, such as `keys_written`, are built in.
  const isOwnCopy = copy !== undefined && !hasTable(sql, "keys_written");
  if (volatile || (stateTables === undefined && !isOwnCopy)) {
    if (hasSqlState(sql)) sql.exec(`DROP TABLE ${SQL_STATE}`);
    return;
  }
  const local = tableNames(sql).filter(
    (name) => stateTables !== undefined && !isReserved(name) && !isNamedBy(stateTables, name),
  );
  if (hasSqlState(sql) && JSON.stringify(localTables(sql)) === JSON.stringify(local)) return;
  storage.transactionSync(() => {
    sql.exec(`DROP TABLE IF EXISTS ${SQL_STATE}`);
    sql.exec(`CREATE TABLE ${SQL_STATE} (local_table TEXT NOT NULL)`);
    for (const name of local) sql.exec(`INSERT INTO ${SQL_STATE} VALUES (?)`, name);
  });
}

/** The tables that the program had at its last start and did not name in `stateTables`. */
export function localTables(sql: SqlStorage): string[] {
  if (!hasSqlState(sql)) return [];
  const rows = sql.exec<{ local_table: string }>(`SELECT * FROM ${SQL_STATE} ORDER BY rowid`).toArray();
  return rows.map((row) => row.local_table);
}

export function hasSqlState(sql: SqlStorage): boolean {
  return hasTable(sql, SQL_STATE);
}

/** Arranges for `StateMachine.beginNewCluster` to be called at the program's next start. Runs in the caller's transaction. */
export function deferNewCluster(sql: SqlStorage, index: LogIndex): void {
  sql.exec(`CREATE TABLE ${NEW_CLUSTER} (idx INTEGER PRIMARY KEY)`);
  sql.exec(`INSERT INTO ${NEW_CLUSTER} VALUES (?)`, index);
}
