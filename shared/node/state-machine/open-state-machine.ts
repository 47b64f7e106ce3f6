import type { LogIndex } from "../../raft/types.ts";
import type { DurableStorage, SqlStorage } from "../../storage/port.ts";
import { SCRATCH_PREFIX } from "../../storage/table-names.ts";
import { hasTable } from "../../storage/table-schema.ts";
import { installSome, isInstalling, notInstalledError, undefinedTables } from "./staged-tables.ts";
import type { StateMachine } from "./state-machine.ts";

/** Exists where the state is in a state machine's own tables. A backup of a stopped node has no program to ask. */
const SQL_STATE = "raft_sql_state";
const BEGIN_ANEW = `${SCRATCH_PREFIX}begin_anew`;
/** A sync lets the storage shorten its own log. */
const STEPS_PER_SYNC = 64;

/**
 * Opens a state machine step by step, after the work that a snapshot or a restore has left. `isOffline`: it may only stand for
 * the program's, so tables that it does not create wait for the program.
 */
export function* openStateMachine(
  stateMachine: StateMachine,
  storage: DurableStorage,
  applied: LogIndex,
  fail: (error: unknown) => void,
  isOffline: boolean,
): Generator<void, void> {
  const { sql } = storage;
  function* open(index: LogIndex): Generator<void, void> {
    if (stateMachine.opening === undefined) stateMachine.open(storage, index, fail);
    else yield* stateMachine.opening(storage, index, fail);
  }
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
    // A failed sync also fails the one that ends the start.
    if (!isOffline && step % STEPS_PER_SYNC === 0) storage.sync().catch(() => undefined);
    yield;
  }
  yield* open(applied);
  if (!isOffline && hasTable(sql, BEGIN_ANEW)) {
    storage.transactionSync(() => {
      stateMachine.beginAnew?.(sql.exec<{ idx: number }>(`SELECT idx FROM ${BEGIN_ANEW}`).one().idx);
      sql.exec(`DROP TABLE ${BEGIN_ANEW}`);
    });
    if (stateMachine.beginAnew !== undefined) {
      stateMachine.close?.();
      yield* open(applied);
    }
  }
  const { volatile, stateTables, copy } = stateMachine;
  const isOwnCopy = copy !== undefined && !hasTable(sql, "keys_written");
  if (!volatile && (stateTables !== undefined || isOwnCopy) && !hasSqlState(sql))
    sql.exec(`CREATE TABLE ${SQL_STATE} (id INTEGER PRIMARY KEY)`);
}

export function hasSqlState(sql: SqlStorage): boolean {
  return hasTable(sql, SQL_STATE);
}

/** Has `StateMachine.beginAnew` called at the next start of the program. In the caller's transaction. */
export function deferBeginAnew(sql: SqlStorage, index: LogIndex): void {
  sql.exec(`CREATE TABLE ${BEGIN_ANEW} (idx INTEGER PRIMARY KEY)`);
  sql.exec(`INSERT INTO ${BEGIN_ANEW} VALUES (?)`, index);
}
