import { statfsSync } from "node:fs";
import type { DiskSpace } from "../../shared/replica/ports.ts";
import type { NodeStorage } from "./storage.ts";

/** Returns the node's disk usage. `quota` is the size limit of its data in bytes, or null for the file system's size. */
export function diskSpace(storage: NodeStorage, quota: number | null): DiskSpace {
  const { capacity, available } = fileSystemOf(storage.directory);
  const used = storage.sql.databaseSize;
  const { fileSize } = storage;
  return {
    used,
    quota: Math.min(quota ?? capacity, capacity),
    // Pages that are only in the write-ahead log reduce the free space, because the database file must still grow to hold
    // them.
    free: Math.max(0, available + fileSize - used),
    allocated: Math.max(fileSize, used),
    isDeleted: storage.isDeleted,
  };
}

/** Whether a node whose disk was full can start. There must be space for its first writes, and a margin. */
export function hasSpaceToStart(directory: string): boolean {
  const { capacity, available } = fileSystemOf(directory);
  return available > Math.min(capacity / 40, MIN_FREE_BYTES);
}

const MIN_FREE_BYTES = 32 << 20;

const UNKNOWN_SIZE = { capacity: Number.MAX_SAFE_INTEGER, available: Number.MAX_SAFE_INTEGER };

/** The capacity is a float. Named `size`, it would share its V8 shape with proposals, and turn their sizes into floats. */
function fileSystemOf(directory: string): { readonly capacity: number; readonly available: number } {
  try {
    const { blocks, bavail, frsize, bsize } = statfsSync(directory);
    // Prefer `frsize`, the unit of the block counts. On Docker Desktop's mounts, `bsize` is 256 times too large.
    const unit = frsize || bsize;
    // Some network file systems report no size.
    return blocks === 0 ? UNKNOWN_SIZE : { capacity: blocks * unit, available: bavail * unit };
  } catch {
    // The directory was moved or is no longer accessible. Report unlimited space instead of failing, because the node can
    // still write to the files that it has open.
    return UNKNOWN_SIZE;
  }
}
