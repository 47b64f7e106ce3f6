import type { SqliteDatabase } from "../../shared/storage/sqlite.ts";
import { writeToDisk } from "../busy-time.ts";

/** Returns a view of `database` whose commits count as writes to the disk. A commit is where SQLite writes a transaction's pages. */
export function withTimedCommits(database: SqliteDatabase): SqliteDatabase {
  return {
    exec: (query) => database.exec(query),
    prepare: (query) => {
      const statement = database.prepare(query);
      if (query !== "COMMIT") return statement;
      return { all: () => writeToDisk(() => statement.all()) };
    },
  };
}
