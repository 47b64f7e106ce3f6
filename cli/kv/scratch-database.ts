import { DatabaseSync } from "node:sqlite";
import { RaftLiteError } from "../../shared/errors.ts";

/** SQLite creates its file only when the tables outgrow this cache. */
const CACHE_KIB = 32 * 1024;

/**
 * Runs `work` with a database for `TEMP` tables. Their file is private, and the operating system deletes it however the
 * process ends. Throws `output-not-written` if there is no room for it.
 */
export async function withScratchDatabase(work: (database: DatabaseSync) => Promise<void>): Promise<void> {
  using database = new DatabaseSync(":memory:");
  try {
    database.exec(`PRAGMA temp_store = FILE; PRAGMA temp.cache_size = -${CACHE_KIB}; BEGIN`);
    await work(database);
  } catch (cause) {
    if (!isScratchError(cause)) throw cause;
    const message = `cannot write temporary files (${cause.message}); set TMPDIR to a directory with more space`;
    throw new RaftLiteError("output-not-written", message, { cause });
  }
}

/** Whether the database has thrown the error, which is then no fault of the keys. */
export function isScratchError(error: unknown): error is Error {
  return (error as NodeJS.ErrnoException | null)?.code === "ERR_SQLITE_ERROR";
}
