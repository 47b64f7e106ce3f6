import { createReadStream, mkdtempSync, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { openNodeStorage } from "../../ec2-node/disk/storage.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { defineObject } from "../../shared/programs/objects/define-object.ts";
import { CLUSTER_VERSION_WITH_CHANGES } from "../../shared/raft/cluster-version.ts";
import { LogTail } from "../../shared/replica/log/log-tail.ts";
import { readCurrentBackup } from "../../shared/replica/snapshots/current-backup.ts";
import type { SnapshotEnd } from "../../shared/replica/snapshots/frames.ts";
import { SnapshotFrameReader } from "../../shared/replica/snapshots/frames.ts";
import { loadBackup } from "../../shared/replica/snapshots/restore.ts";
import { canCopyCurrent, kindOf } from "../../shared/replica/state-machine/kind.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { CONFIGURATION_KIND } from "../../shared/storage/entry-row.ts";
import { isBuiltIn } from "../../shared/storage/table-names.ts";
import type { TableRows } from "../../shared/storage/table-rows.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { hasKeys, readBackupFile } from "./backup-file.ts";
import type { OutputPipe } from "./pipes.ts";
import { storeOfAnyVersion } from "./program-state.ts";
import { explainLoadError } from "./restore-directory.ts";
import { removedAfterUse } from "./unfinished.ts";
import type { BackupSummary, BackupWriteOptions, OpenParts } from "./write-backup.ts";
import { writeBackup } from "./write-backup.ts";

const NAME = "the backup";
/** The temporary database never joins a cluster, so any ids will do. */
const IDS = { id: "backup", storeId: "backup" };

/**
 * Like `writeBackup`, but the backup of a key-value store or an object holds only its current state. A running node sends such
 * a backup. A stopped node's directory and a node of 0.13 give a plain copy, which is loaded into a temporary database and backed
 * up from there. `open` is called again for each place that lacks room for that.
 */
export function writeCompactBackup(
  file: string | OutputPipe,
  open: OpenParts,
  options: BackupWriteOptions,
): Promise<BackupSummary> {
  const places = typeof file === "string" ? [tmpdir(), dirname(file)] : [tmpdir()];
  return writeBackup(file, () => compactParts(open, places), options);
}

async function* compactParts(open: OpenParts, places: readonly string[]): AsyncGenerator<Uint8Array, void> {
  const failures: string[] = [];
  for (const place of places) {
    await using source = (async function* () {
      yield* open();
    })();
    const { isCurrent, parts } = await peek(source);
    if (isCurrent) return yield* parts;
    try {
      return yield* secondPass(parts, place);
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      if (syscall === undefined && code !== "storage-full") throw explainLoadError(error, NAME);
      failures.push(`${place} (${code})`);
    }
  }
  if ((await examine(open)).machine === null) return yield* open();
  const message =
    `cannot remove the deleted values from the backup: cannot write temporary files in ${failures.join(" or ")}; ` +
    "set TMPDIR to a directory with room for three times the node's data";
  throw new RaftLiteError("backup-not-written", message);
}

/** Reads a backup's head. The returned parts begin with it again. */
async function peek(
  source: AsyncGenerator<Uint8Array, void>,
): Promise<{ isCurrent: boolean; parts: AsyncIterable<Uint8Array> }> {
  const taken: Uint8Array[] = [];
  const reader = new SnapshotFrameReader();
  async function* parts() {
    yield* taken;
    yield* source;
  }
  for (let next = await source.next(); !next.done; next = await source.next()) {
    taken.push(next.value);
    try {
      for (const frame of reader.read(next.value))
        return { isCurrent: frame.kind === "head" && frame.head.isCurrent === true, parts: parts() };
    } catch {
      // The next reader reports the damage.
      break;
    }
  }
  return { isCurrent: false, parts: parts() };
}

async function* secondPass(
  parts: AsyncIterable<Uint8Array>,
  place: string,
): AsyncGenerator<Uint8Array, void> {
  const directory = mkdtempSync(join(place, "raft-lite-"));
  using _ = removedAfterUse(() => rmSync(directory, { recursive: true, force: true }));
  const plain = join(directory, "backup");
  await writeFile(plain, parts, { mode: 0o600 });
  const { machine, clusterId } = await examine(() => createReadStream(plain));
  if (machine === null) return yield* createReadStream(plain);
  const storage = openNodeStorage(join(directory, "data"));
  try {
    const { log, applier } = await loadBackup(storage, readBackupFile(plain), machine, { ...IDS, clusterId });
    const kind = kindOf(machine);
    if (!canCopyCurrent(kind)) return yield* createReadStream(plain);
    rmSync(plain);
    for (const part of readCurrentBackup({ storage, log, tail: new LogTail(log), applier, kind }))
      if (part.length > 0) yield part;
  } finally {
    // The database is deleted next, so a failure to close it loses nothing.
    await storage.close().catch(() => undefined);
  }
}

/** Verifies a plain backup. `machine` can load it, and is null if only the user's program can. */
async function examine(open: OpenParts): Promise<{ machine: StateMachine | null; clusterId: string }> {
  let isObject = false;
  let end: SnapshotEnd | undefined;
  for await (const frame of readBackupFile(NAME, open)) {
    if (frame.kind === "rows") isObject ||= beginsObject(frame.rows);
    else if (frame.kind === "end") end = frame.end;
  }
  const { clusterId, tables } = end!;
  if (hasKeys(end!) && tables.every(isBuiltIn)) return { machine: storeOfAnyVersion(), clusterId };
  // An object's log holds changes, and applying them runs none of the user's code.
  const machine = isObject ? defineObject({ initial: () => ({}), commands: {} }).create() : null;
  return { machine, clusterId };
}

/** Whether the rows include a configuration with the cluster version that only objects have. */
function beginsObject({ table, columns, rows, isTagged }: TableRows): boolean {
  if (table !== "entries" || isTagged) return false;
  const [kind, body] = [columns.indexOf("kind"), columns.indexOf("body")];
  return rows.some(
    (row) =>
      row[kind] === CONFIGURATION_KIND &&
      fieldsOf(parseJson(row[body] as Uint8Array)).level === CLUSTER_VERSION_WITH_CHANGES,
  );
}
