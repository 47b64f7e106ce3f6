import type { DatabaseSync } from "node:sqlite";
import { fieldsOf } from "../../../shared/util/json.ts";

/** Locks that last as long as a process. They are SQLite's, which every operating system releases after a crash. */

const SQLITE_BUSY = 5;
/** How long `lockUntilExit` waits, because `isLocked` takes the lock for a moment. */
const WAIT_MS = 200;

/** The databases stay open until the process exits, because closing one would release its lock. */
const held: DatabaseSync[] = [];

/** Creates and locks `file`. Returns false if another process holds the lock. Throws if the file cannot be written. */
export function lockUntilExit(file: string): boolean {
  const lock = open(file, false);
  try {
    lock.exec(`PRAGMA busy_timeout = ${WAIT_MS}; PRAGMA locking_mode = EXCLUSIVE`);
    lock.exec("BEGIN EXCLUSIVE; CREATE TABLE IF NOT EXISTS held (x); COMMIT");
  } catch (error) {
    lock.close();
    if (fieldsOf(error).errcode === SQLITE_BUSY) return false;
    throw error;
  }
  held.push(lock);
  return true;
}

/** Whether a running process has certainly locked `file`. Never throws, and writes nothing. */
export function isLocked(file: string): boolean {
  let lock: DatabaseSync | undefined;
  try {
    lock = open(file, true);
    lock.exec("PRAGMA schema_version");
    return false;
  } catch (error) {
    return fieldsOf(error).errcode === SQLITE_BUSY;
  } finally {
    lock?.close();
  }
}

function open(file: string, readOnly: boolean): DatabaseSync {
  // Loaded on demand, because most commands never need SQLite.
  return new (process.getBuiltinModule("node:sqlite").DatabaseSync)(file, { readOnly });
}
