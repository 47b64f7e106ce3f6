import { RaftLiteError } from "../errors.ts";
import { DELETION_SCHEMA } from "./deletion.ts";
import type { EntryRow } from "./entry-row.ts";
import { COMMAND_KIND, ENTRY_COLUMNS, entryOf, readable } from "./entry-row.ts";
import type { LogStore } from "./log-store.ts";
import type { DurableStorage } from "./port.ts";
import { storeOpenings } from "./store-openings.ts";
import type { StateTables } from "./table-names.ts";
import { isBuiltIn, isNamedBy, isReserved } from "./table-names.ts";
import { dropObjects, schemaObjects, tableNames } from "./table-schema.ts";

/**
 * Keeps a state machine away from the data of another kind. Each kind creates its tables before its first command, so they
 * show the kind, also in storage that an earlier release or a restore has written. An earlier release may have let a second
 * kind add its tables. So a state machine that finds its own is never refused.
 *
 * The in-memory kinds share their tables, because an object can convert the state of `defineStateMachine`. Their commands and
 * cluster versions keep them apart (common-version.ts).
 */

/** `keys`: the key-value store's. `state`: those of `defineObject` and `defineStateMachine`. */
export type BuiltInTables = "keys" | "state";

/** The members of a `StateMachine` that show where it keeps its state. */
interface Opener {
  readonly volatile?: boolean | undefined;
  readonly stateTables?: StateTables | undefined;
  close?(): void;
}

const LAST_COMMAND = `SELECT ${ENTRY_COLUMNS} FROM entries WHERE kind = ? ORDER BY idx DESC LIMIT 1`;

const STORE = "the key-value store";
const IN_MEMORY = "an object or an in-memory state machine";
const IN_SQL = "a state machine with its own SQL tables";

/**
 * Throws `bad-state-machine` if the storage holds the data of another kind of state machine. Call it before the state
 * machine has created any table. Only `open` shows whether a user's class wraps the key-value store, so the result is a second
 * check, to be called after `open`.
 */
export function checkStoredKind(
  storage: DurableStorage,
  log: LogStore,
  machine: Opener,
  builtIn?: BuiltInTables,
): () => void {
  const { sql } = storage;
  const tables = tableNames(sql);
  const hasStore = tables.includes("keys_written") || tables.includes("change_segments");
  const hasMemory = tables.includes("raft_state");
  const hasSql = tables.includes("raft_sql_state");
  const isStoreTable = (name: string) => hasStore && isBuiltIn(name) && !isReserved(name);
  const isUsers = (name: string) => !isReserved(name) && !isStoreTable(name);
  const inSql = hasSql || tables.some(isUsers);
  if (builtIn === "keys" ? hasStore : machine.volatile && hasMemory) return () => undefined;

  const content = contentOf(storage, log);
  if (content === "none") {
    // Another kind's empty tables would let it open this state machine's data later.
    const unused = tables.filter((name) => isStoreTable(name) || /^raft_state(_chunks)?$/.test(name));
    if (unused.length > 0) drop((name) => unused.includes(name));
  }
  if (content !== "data") return () => undefined;

  const error = (): RaftLiteError => {
    const writer = hasStore ? STORE : inSql ? IN_SQL : IN_MEMORY;
    const advice = "Start the program that wrote it, or use an empty data directory";
    return new RaftLiteError(
      "bad-state-machine",
      `The stored data belongs to ${writer}, but this node runs another kind of state machine. ${advice}`,
    );
  };
  if (builtIn === "keys") throw error();
  if (machine.volatile) {
    // A user's own volatile class may keep other data in tables.
    if (hasStore || (builtIn === "state" ? inSql : hasSql)) throw error();
    return () => undefined;
  }
  const openings = storeOpenings.get(sql);
  return () => {
    const isAdded = (name: string) => !tables.includes(name) && !isReserved(name);
    const { stateTables } = machine;
    const isOwn = (name: string) =>
      isUsers(name) && (stateTables === undefined || isNamedBy(stateTables, name));
    const hasTables = stateTables !== undefined || tableNames(sql).some(isAdded);
    const lacksTables = hasTables && !hasSql && !tables.some(isOwn);
    const wrapsStore = storeOpenings.get(sql) !== openings;
    if (wrapsStore ? hasStore : !(lacksTables && (hasStore || hasMemory))) return;
    machine.close?.();
    drop(isAdded);
    throw error();
  };

  function drop(isChosen: (name: string) => boolean): void {
    storage.transactionSync(() => {
      // Triggers and indexes go with their tables. The newest go first, because they may refer to older ones.
      const chosen = schemaObjects(sql).filter(({ type, name }) => type === "table" && isChosen(name));
      dropObjects(sql, chosen.reverse());
    });
  }
}

/** Whether the log has ever had a command, and whether the last one has deleted the group. */
function contentOf({ sql }: DurableStorage, log: LogStore): "none" | "deleted" | "data" {
  const [row] = readable("entries", "the last command", () =>
    sql.exec<EntryRow>(LAST_COMMAND, COMMAND_KIND).toArray(),
  );
  if (row === undefined) return log.start.index === 0 ? "none" : "data";
  const { index, data } = entryOf(row);
  return data.schema === DELETION_SCHEMA && log.start.index >= index - 1 ? "deleted" : "data";
}
