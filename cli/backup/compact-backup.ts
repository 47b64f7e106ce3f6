import { createReadStream, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openNodeStorage } from "../../ec2-node/disk/storage.ts";
import { hasCode, messageOf, RaftLiteError } from "../../shared/errors.ts";
import type { SnapshotEnd } from "../../shared/node/snapshots/frames.ts";
import { loadBackup } from "../../shared/node/snapshots/restore.ts";
import { readSnapshot } from "../../shared/node/snapshots/snapshot.ts";
import { isReserved } from "../../shared/storage/table-names.ts";
import type { TableMaintenance } from "../../shared/store/key-space/table-maintenance.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { warn } from "../../shared/text/warn.ts";
import { hasKeys, inspectBackup, readBackupFile } from "./backup-file.ts";
import { removeOldValues } from "./old-values.ts";
import type { OutputPipe } from "./pipes.ts";
import { inScratchDirectory } from "./unfinished.ts";
import type { BackupSummary, BackupWriteOptions, OpenParts } from "./write-backup.ts";
import { writeBackup } from "./write-backup.ts";

/**
 * Like `writeBackup`, but first removes the deleted and overwritten values of a key-value store, in a temporary directory. If
 * that fails, it writes the plain copy and warns. So `parts` may be called twice.
 */
export async function writeCompactBackup(
  file: string | OutputPipe,
  parts: OpenParts,
  options: BackupWriteOptions,
): Promise<BackupSummary> {
  let problem: string | undefined;
  const plainBecause = (reason: string) => {
    problem = reason;
    return parts();
  };

  async function* compactParts(directory: string): AsyncGenerator<Uint8Array, void> {
    const saved = join(directory, "backup");
    const reason = await saveCompacted(parts, saved, join(directory, "data"));
    yield* reason === null ? createReadStream(saved) : plainBecause(reason);
  }

  const summary = await inScratchDirectory((directory) =>
    writeBackup(file, () => compactParts(directory), options),
  ).catch((error: unknown) => {
    if (!hasCode(error, "output-not-written")) throw error;
    return writeBackup(file, () => plainBecause(error.message), options);
  });
  if (problem !== undefined && summary.keys !== null)
    warn(`the backup is a plain copy, which may hold deleted and overwritten values: ${problem}`);
  return summary;
}

/** Saves the backup as `file`. Returns null, or why it could not be compacted. Rejects if the backup itself cannot be read. */
async function saveCompacted(parts: OpenParts, file: string, database: string): Promise<string | null> {
  let isRead = false;
  try {
    await writeFile(file, parts(), { mode: 0o600 });
    const { end } = await inspectBackup("the backup", () => createReadStream(file));
    isRead = true;
    if (hasKeys(end)) await compact(file, end, database);
    return null;
  } catch (error) {
    rmSync(file, { force: true });
    const { code, syscall } = error as NodeJS.ErrnoException;
    if (syscall !== undefined || (isRead && code === "storage-full"))
      return `cannot write temporary files in ${tmpdir()} (${code}); set TMPDIR to another directory`;
    if (isRead) return messageOf(error);
    throw error;
  } finally {
    rmSync(database, { recursive: true, force: true });
  }
}

/** Replaces a backup file by its compacted form. */
async function compact(file: string, { clusterId, tables }: SnapshotEnd, directory: string): Promise<void> {
  const storage = openNodeStorage(directory);
  try {
    const store = new KeyValueStore();
    const { log, applier } = await loadBackup(storage, readBackupFile(file), store, {
      id: "backup",
      storeId: "backup",
      clusterId,
    });
    // The stored results of calls may quote old values. A restore would drop them too.
    storage.transactionSync(() => applier.dedup.beginNewCluster(0));
    await removeOldValues(storage, log, store.reclaimer as TableMaintenance);
    const copy = applier.copyState()!;
    const own = tables.find((table) => !isReserved(table) && !copy.tables.includes(table));
    if (own !== undefined)
      throw new RaftLiteError("unknown-tables", `it has the application-defined table ${own}`);
    await writeFile(file, readSnapshot({ storage, log, copy }, 0));
  } finally {
    // The database is deleted next, so a failure to close it loses nothing.
    await storage.close().catch(() => undefined);
  }
}
