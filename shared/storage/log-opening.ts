import { FIRST_CLUSTER_VERSION } from "../raft/cluster-version.ts";
import type { HardState } from "../raft/types.ts";
import type { UncountedEntry } from "./entry.ts";
import { bindEntry, bodyOf, damaged, INSERT_ENTRIES } from "./entry-row.ts";
import { verifyLog } from "./log-pages.ts";
import { NOT_COUNTED, parseLogStart, WHOLE_LOG } from "./log-start.ts";
import type { LogSummary } from "./log-summary.ts";
import type { Meta } from "./meta.ts";
import { readHardState, readMeta, writeHardState, writeMeta } from "./meta.ts";
import type { DurableStorage, SqlBinding, SqlStorage } from "./port.ts";
import { createTables, existingTables, SCHEMA_VERSION, schemaVersionOf } from "./schema.ts";

/** The first steps of `LogStore.open`: initialising empty storage, and reading and verifying the stored data. */

export interface StoreIdentity {
  /** The name with which this node is started. */
  readonly id: string;
  /** Creates a random store id. Called only when the storage is empty. */
  readonly mintStoreId: () => string;
  /**
   * A configuration entry to write into empty storage, already committed. Without this option, the log starts empty and the
   * first leader writes that entry.
   */
  readonly firstEntry?: UncountedEntry | undefined;
}

export function readIdentity(sql: SqlStorage): Meta {
  const tables = existingTables(sql);
  if (tables.size < 3)
    throw damaged("meta", "all rows", `expected three tables, found only ${[...tables].join(", ")}`);
  return readMeta(sql);
}

/** Verifies that log, term and applied index fit together. */
export function* readState(
  sql: SqlStorage,
  { logStart, applied, committed }: Meta,
): Generator<void, { hardState: HardState; summary: LogSummary }> {
  const hardState = readHardState(sql);
  const summary = yield* verifyLog(sql, parseLogStart(logStart));
  if (hardState.term < summary.lastTerm) {
    const problem = `its term ${hardState.term} is lower than the log's last term, ${summary.lastTerm}`;
    throw damaged("hard_state", "id=1", problem);
  }
  for (const [key, index] of Object.entries({ applied, committed })) {
    if (index > summary.lastIndex)
      throw damaged("meta", `key=${key}`, `${index} is past the log's last index, ${summary.lastIndex}`);
  }
  return { hardState, summary };
}

export function createLog(storage: DurableStorage, identity: StoreIdentity): void {
  const { sql } = storage;
  storage.transactionSync(() => {
    createTables(sql);
    writeMeta(sql, "schemaVersion", SCHEMA_VERSION);
    writeMeta(sql, "id", identity.id);
    writeMeta(sql, "storeId", identity.mintStoreId());
    writeMeta(sql, "boot", 0);
    writeMeta(sql, "checkedBoot", 0);
    writeMeta(sql, "applied", 0);
    writeHardState(sql, { term: 0, votedFor: null });
    if (identity.firstEntry !== undefined) writeFirstEntry(sql, identity.firstEntry);
  });
}

function writeFirstEntry(sql: SqlStorage, entry: UncountedEntry): void {
  const { clusterId, level = FIRST_CLUSTER_VERSION } = entry.configuration!;
  insertEntry(sql, entry);
  writeHardState(sql, { term: entry.term, votedFor: null });
  writeMeta(sql, "schemaVersion", schemaVersionOf(level));
  writeMeta(sql, "clusterId", clusterId);
  writeMeta(sql, "applied", entry.index);
  if (entry.index === 1) return;
  // Make the lower indexes a compacted part of the same term. Compaction keeps a term's first entry, and a leader needs it to
  // match a member whose log starts at 1, before it can offer that member a snapshot.
  const data = { ...entry.data, bytes: new Uint8Array() };
  insertEntry(sql, { index: 1, term: entry.term, kind: "noop", size: 0, data });
  writeMeta(sql, "logStart", JSON.stringify({ ...WHOLE_LOG, ...NOT_COUNTED, index: entry.index - 1 }));
}

function insertEntry(sql: SqlStorage, entry: UncountedEntry): void {
  const row: SqlBinding[] = [];
  bindEntry({ ...entry, ordinal: 0 }, bodyOf(entry), row);
  sql.exec(INSERT_ENTRIES[1]!, ...row);
}
