import type { SqlStorage } from "../../storage/port.ts";
import { LOCKS, LockTable } from "../locks/lock-table.ts";
import { DELETIONS, KEYS } from "../snapshot/state-copies.ts";
import { ChangeLog } from "./change-log.ts";
import { KeysWritten } from "./keys-written.ts";

/**
 * Empties all of the store's tables, in the caller's transaction. What is left says that everything changed with entry
 * `revision`, so that indexes go on rising and every blocking query from before it returns.
 */
export function eraseStore(sql: SqlStorage, revision: number): void {
  for (const { table } of [KEYS, DELETIONS]) sql.exec(`DELETE FROM ${table}`);
  const segment = ChangeLog.erase(sql, revision);
  const sums = { lastSegment: segment, keyRows: 0, keySum: 0, deletionRows: 0 };
  new KeysWritten(sql).save({ segment, forgotten: revision }, sums);
  sql.exec(`DROP TABLE ${LOCKS.table}`);
  const locks = new LockTable(sql);
  locks.set("index", String(revision));
  locks.flush();
}
