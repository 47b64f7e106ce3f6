import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";

/** This file in the state directory is locked while a cluster uses that directory. */
const LOCK_FILE = "raft-lite.lock";
const SQLITE_BUSY = 5;

/** Kept open for as long as the process lives. */
const locks: DatabaseSync[] = [];

/**
 * Locks the directory of `npm run dev`'s state for this process, for as long as it lives. Two runtimes on one state would
 * be two nodes of the same name, and workerd does not prevent that. Returns false when another process has the lock.
 * Throws when the directory cannot be made or written to.
 */
export function takeState(directory: string): boolean {
  mkdirSync(directory, { recursive: true });
  // The operating system ends SQLite's locks with the process, however it ends.
  const lock = new DatabaseSync(join(directory, LOCK_FILE));
  try {
    lock.exec(
      "PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; CREATE TABLE IF NOT EXISTS held (x); COMMIT",
    );
  } catch (error) {
    lock.close();
    if ((error as { errcode?: number }).errcode === SQLITE_BUSY) return false;
    throw error;
  }
  locks.push(lock);
  return true;
}
