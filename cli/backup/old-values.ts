import type { LogIndex } from "../../shared/raft/types.ts";
import type { LogStore } from "../../shared/storage/log-store.ts";
import type { DurableStorage, SqlStorage } from "../../shared/storage/port.ts";
import type { TableMaintenance } from "../../shared/store/key-space/table-maintenance.ts";

/** The locations of the current values. They are in a table, so that memory does not grow with the number of keys. */
const CREATE = `
  CREATE TABLE live_values (entry INTEGER, start INTEGER, size INTEGER, PRIMARY KEY (entry, start, size)) WITHOUT ROWID`;
const INSERT = "INSERT OR IGNORE INTO live_values VALUES (?, ?, ?)";
const VALUES_PER_PAGE = 4096;
const END_OF_PAGE = `SELECT entry FROM live_values WHERE entry > ? ORDER BY entry LIMIT 1 OFFSET ${VALUES_PER_PAGE}`;
const PAGE = "SELECT entry, start, size FROM live_values WHERE entry > ? AND entry <= ?";
/** A sync lets the storage truncate its write-ahead log. */
const STEPS_PER_SYNC = 16;

type LiveValue = { entry: number; start: number; size: number };

/**
 * Removes everything but the keys' current values from the commands in a temporary, fully applied log. A node's own compaction
 * is not enough: it keeps some unneeded entries, and trims only those that are large and mostly obsolete.
 */
export async function removeOldValues(
  storage: DurableStorage,
  log: LogStore,
  tables: TableMaintenance,
): Promise<void> {
  const steps = removing(storage.sql, log, tables);
  for (let count = 1; !storage.transactionSync(() => steps.next()).done; count++)
    if (count % STEPS_PER_SYNC === 0) await storage.sync();
}

function* removing(sql: SqlStorage, log: LogStore, tables: TableMaintenance): Generator<void, void> {
  yield* tables.release();
  sql.exec(CREATE);
  for (const page of tables.valueLocations()) {
    for (const location of page) sql.exec(INSERT, ...location);
    yield;
  }
  for (let reached = 0; reached < log.applied;) {
    const end = sql.exec<{ entry: number }>(END_OF_PAGE, reached).toArray()[0]?.entry ?? log.applied;
    const sparse = new Map<LogIndex, Map<number, number>>();
    for (const { entry, start, size } of sql.exec<LiveValue>(PAGE, reached, end).toArray()) {
      const parts = sparse.getOrInsertComputed(entry, () => new Map());
      if (size > 0) parts.set(start, size);
    }
    const isNeeded = Object.assign((index: LogIndex) => sparse.has(index), { sparse, erases: true });
    while (reached < end) {
      reached = log.sweep(reached, end, isNeeded);
      yield;
    }
  }
}
