import type { DatabaseSync } from "node:sqlite";

/** Kept until the process ends. Otherwise the garbage collector would make SQLite close them. */
const databases = new Set<DatabaseSync>();

/**
 * Keeps a database open after its disk has failed. To close it, SQLite would copy the write-ahead log into the database and
 * delete the log, although either may be wrong now.
 */
export function neverClose(database: DatabaseSync): void {
  // Node closes open databases when a process ends because it has no more work. `process.exit` inside "exit" skips that and
  // keeps the exit code. After an uncaught error Node closes nothing, and must still print the error, so this handler
  // begins at "beforeExit", which does not happen then.
  if (databases.size === 0) process.once("beforeExit", () => process.once("exit", () => process.exit()));
  databases.add(database);
}
