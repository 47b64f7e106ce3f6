import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { withDirectory } from "../../ec2-node/disk/data-directory.ts";
import type { NodeStorage } from "../../ec2-node/disk/storage.ts";
import { DATABASE_FILE, openNodeStorage } from "../../ec2-node/disk/storage.ts";
import { hasCode, RaftLiteError } from "../../shared/errors.ts";
import { applyAll, openApplier } from "../../shared/replica/snapshots/offline.ts";
import { readSnapshot } from "../../shared/replica/snapshots/snapshot.ts";
import { hasSqlState } from "../../shared/replica/state-machine/open-state-machine.ts";
import { isInstalling, undefinedTables } from "../../shared/replica/state-machine/staged-tables.ts";
import { LogStore } from "../../shared/storage/log-store.ts";
import { legacyScratchTables } from "../../shared/storage/old-tables.ts";
import { isReserved } from "../../shared/storage/table-names.ts";
import { tableNames } from "../../shared/storage/table-schema.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { KEYS } from "../../shared/store/snapshot/state-copies.ts";
import { warn } from "../../shared/text/warn.ts";
import { writeCompactBackup } from "./compact-backup.ts";
import type { OutputPipe } from "./pipes.ts";
import { programState, programTables } from "./program-state.ts";
import type { BackupSummary, BackupWriteOptions } from "./write-backup.ts";
import { writeBackup } from "./write-backup.ts";

/**
 * Verifies and backs up a stopped node's directory, including the last entries, which may be uncommitted. The node can still
 * restart from its directory afterwards. The returned term and index let the user choose among several surviving nodes: the
 * latest term, then the highest index, has the most data. Throws errors with one-line messages.
 */
export async function backUpDirectory(
  file: string | OutputPipe,
  directory: string,
  options: BackupWriteOptions,
): Promise<BackupSummary> {
  if (!holdsNode(directory)) throw noNodeError(directory);
  const storage = openStorage(directory);
  try {
    const log = LogStore.read(storage);
    if (log.lastIndex === 0 || log.clusterId === null)
      throw new RaftLiteError(
        "no-data",
        `The node in ${directory} has no data because it never joined a cluster`,
      );
    const tables = ownTables(storage);
    const isSql = hasSqlState(storage.sql);
    const isStore = !isSql && tables.includes(KEYS.table);
    if (!isSql && !isStore && tables.length > 0) throw unknownTables(directory, tables);
    const store = new KeyValueStore();
    const standIn = isSql ? programTables(storage.sql) : programState;
    const applier = openApplier(storage, log, isStore ? store : standIn);
    if (isInstalling(storage.sql)) throw unknownTables(directory, undefinedTables(storage.sql));
    let keys: number | null = null;
    if (isStore) {
      // Apply the remaining log entries in memory, only to count the keys. This does not change the copy, which holds the
      // stored state and the unapplied entries.
      applyAll(log, applier);
      keys = 0;
      for (const _ of store.scanKeys("")) keys++;
    }
    const read = () => readSnapshot({ storage, log, copy: applier.copyState()!, withTail: true }, 0);
    const { bytes } = await (isStore ? writeCompactBackup : writeBackup)(file, read, options);
    const summary = { keys, bytes, index: log.lastIndex, term: log.termAt(log.lastIndex) };
    await storage.close();
    return summary;
  } catch (error) {
    await storage.close().catch(() => undefined);
    throw withDirectory(error, directory);
  }
}

function holdsNode(directory: string): boolean {
  return existsSync(join(directory, DATABASE_FILE));
}

/**
 * Returns the `no-data` error, which suggests any subdirectories that hold a node's data. The user may have named the parent
 * directory in which `raft-lite start` keeps all its nodes.
 */
function noNodeError(directory: string): RaftLiteError {
  const names = existsSync(directory) && statSync(directory).isDirectory() ? readdirSync(directory) : [];
  const below = names.map((name) => join(directory, name)).filter(holdsNode);
  const hint = below.length === 0 ? "" : `; specify one of ${below.join(", ")}`;
  return new RaftLiteError("no-data", `${directory} contains no node data${hint}`);
}

function openStorage(directory: string): NodeStorage {
  try {
    return openNodeStorage(directory, {
      onLostWrites: (loss) => warn(`${directory} has lost synced writes (${loss}), so the backup lacks them`),
    });
  } catch (error) {
    if (!hasCode(error, "directory-in-use")) throw error;
    const { holder } = error.details;
    const who = typeof holder === "number" ? `process ${holder}` : "another process";
    const message = `The node in ${directory} is running (${who}); stop it first, or back it up with --url`;
    throw new RaftLiteError(error.code, message, { cause: error });
  }
}

/** The tables of the state machine. */
function ownTables({ sql }: NodeStorage): string[] {
  const scratch = legacyScratchTables(sql);
  return tableNames(sql).filter((name) => !isReserved(name) && !scratch.includes(name));
}

function unknownTables(directory: string, tables: readonly string[]): RaftLiteError {
  const message =
    `${directory} contains application-defined tables (${tables.slice(0, 3).join(", ")}); ` +
    "start the node and back it up with --url";
  return new RaftLiteError("unknown-tables", message);
}
