import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";

/** This file in the state directory is locked while a cluster uses that directory. */
const LOCK_FILE = "raft-lite.lock";
const SQLITE_BUSY = 5;

/** The lock databases stay open until the process exits, because closing one would release its lock. */
const locks: DatabaseSync[] = [];

/**
 * Locks the state directory of `npm run dev` until this process exits. Two workerd processes on one directory would run each
 * node twice, and workerd does not prevent that. Returns false if another process holds the lock. Throws if the directory
 * cannot be created or written.
 */
export function takeState(directory: string): boolean {
  mkdirSync(directory, { recursive: true });
  // Use a SQLite lock, because the operating system releases it even if the process crashes.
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
