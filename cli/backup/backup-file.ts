import { createReadStream } from "node:fs";
import { deflateRawSync, inflateRawSync } from "node:zlib";
import { RaftLiteError } from "../../shared/errors.ts";
import type { Frame, SnapshotEnd } from "../../shared/replica/snapshots/frames.ts";
import { SNAPSHOT_FORMAT, SnapshotFrameReader } from "../../shared/replica/snapshots/frames.ts";
import { isReserved } from "../../shared/storage/table-names.ts";
import type { KeyColumns } from "../../shared/store/snapshot/copied-keys.ts";
import { CopiedKeys, keysIn } from "../../shared/store/snapshot/copied-keys.ts";
import { KEYS } from "../../shared/store/snapshot/state-copies.ts";
import type { Parts } from "./backup-bytes.ts";
import { unpacked } from "./backup-bytes.ts";

const READ_BYTES = 256 << 10;

/** Opens a file for reading from its beginning. */
type Open = (file: string) => Parts;

const fromDisk: Open = (file) => createReadStream(file, { highWaterMark: READ_BYTES });

/**
 * Yields the frames of a backup file, which may be gzipped: a head, rows and an end. The file is known to be complete only
 * after the last frame. Throws `backup-unreadable`, `backup-damaged`, `backup-too-new` or `no-backup`.
 */
export async function* readBackupFile(file: string, open: Open = fromDisk): AsyncGenerator<Frame, void> {
  const reader = new SnapshotFrameReader();
  let last: Frame | undefined;
  try {
    for await (const bytes of unpacked(open(file))) {
      for (const frame of reader.read(bytes)) {
        if (last?.kind === "end") throw damaged(file, "unexpected data after the end marker");
        if (last === undefined) checkHead(file, frame);
        else if (frame.kind === "head") throw damaged(file, "duplicate header");
        last = frame;
        yield frame;
      }
    }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (error instanceof RaftLiteError && code === "snapshot-damaged") {
      if (last === undefined) throw noBackup(file);
      throw damaged(file, String(error.details.problem));
    }
    if (error instanceof RaftLiteError) throw error;
    if (code === "Z_BUF_ERROR") throw damaged(file, "the gzip data is truncated");
    if (code?.startsWith("Z_"))
      throw damaged(file, `gzip decompression failed (${(error as Error).message})`);
    throw new RaftLiteError("backup-unreadable", `cannot read ${file} (${code ?? String(error)})`, {
      cause: error,
    });
  }
  if (last === undefined) throw noBackup(file);
  if (last.kind !== "end" || !reader.isBetweenFrames) throw damaged(file, "it is truncated");
}

function checkHead(file: string, frame: Frame): void {
  if (frame.kind !== "head") throw noBackup(file);
  const { format } = frame.head;
  if (format === SNAPSHOT_FORMAT) return;
  const message = `${file} has format ${format}, but this release supports format ${SNAPSHOT_FORMAT}; use a newer release`;
  throw new RaftLiteError("backup-too-new", message);
}

function noBackup(file: string): RaftLiteError {
  return new RaftLiteError("no-backup", `${file} is not a Raft Lite backup, or its header is corrupt`);
}

function damaged(file: string, problem: string): RaftLiteError {
  return new RaftLiteError("backup-damaged", `${file} is corrupt: ${problem}. Use another backup`);
}

export interface BackupContent {
  readonly end: SnapshotEnd;
  /** See `SnapshotHead`. */
  readonly isCurrent: boolean;
  /** The number of keys, or null for the backup of a custom state machine, which has no keys. */
  readonly keys: number | null;
}

/** Verifies a whole backup, and reads it only once. Throws what `readBackupFile` throws. */
export async function inspectBackup(file: string, open: Open = fromDisk): Promise<BackupContent> {
  const copied = new CopiedKeys();
  /**
   * The keys seen so far, compressed because there may be millions. They can be counted only at the end, because later rows
   * of the backup may delete them.
   */
  const pages: Uint8Array[] = [];
  let end: SnapshotEnd | undefined;
  let isCurrent = false;
  for await (const frame of readBackupFile(file, open)) {
    if (frame.kind === "head") isCurrent = frame.head.isCurrent === true;
    if (frame.kind === "end") end = frame.end;
    if (frame.kind !== "rows" || frame.rows.isTagged) continue;
    readKeys(file, () => {
      copied.noteChanges(frame.rows);
      const found = keysIn(frame.rows);
      // Copy zlib's result, because it is a view that would keep a larger buffer in memory.
      if (found !== null) pages.push(new Uint8Array(deflateRawSync(JSON.stringify(found), { level: 1 })));
    });
  }
  if (!hasKeys(end!)) return { end: end!, isCurrent, keys: null };
  const count = (page: Uint8Array) => copied.count(JSON.parse(inflateRawSync(page).toString()) as KeyColumns);
  return {
    end: end!,
    isCurrent,
    keys: readKeys(file, () => pages.reduce((sum, page) => sum + count(page), copied.changed)),
  };
}

/**
 * Like `inspectBackup`, but also passes each part to `write`. `write` must throw only RaftLiteErrors, because another error
 * could be mistaken for a failure to read the backup.
 */
export function copyBackup(
  name: string,
  parts: ReturnType<Open>,
  write: (bytes: Uint8Array) => Promise<void>,
): Promise<BackupContent> {
  return inspectBackup(name, async function* () {
    for await (const part of parts) {
      yield part;
      await write(part);
    }
  });
}

/**
 * Runs `read`, and reports any error as a damaged backup. The store's readers do not validate rows, so invalid rows may
 * cause any error.
 */
function readKeys<Result>(file: string, read: () => Result): Result {
  try {
    return read();
  } catch {
    throw damaged(file, "its keys cannot be read");
  }
}

/** Whether the backup holds a key-value store, as opposed to a custom state machine. */
export function hasKeys({ tables, schema = [] }: SnapshotEnd): boolean {
  return tables.includes(KEYS.table) && schema.every(({ name }) => name !== KEYS.table);
}

/** Whether the backup's state is stored in tables. Otherwise it is the in-memory state of a custom state machine. */
export function hasStateTables({ tables, schema }: SnapshotEnd): boolean {
  return schema !== undefined || !tables.every(isReserved);
}
