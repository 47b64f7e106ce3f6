import { DatabaseSync } from "node:sqlite";
import type { SqliteBinding, SqliteDatabase, SqliteStorage } from "../../shared/storage/sqlite.ts";
import type { Product } from "./product.ts";
import { sleep } from "./time.ts";

/** The approximate duration of a sync on a local SSD. */
const SYNC_MS = 0.4;

/** What all nodes of a cluster have used. */
export class Meter {
  /** The bytes of the values in SQL statements that write. */
  bytesWritten = 0;
  /** The bytes of the messages between nodes. */
  bytesSent = 0;
  /** The rows that SQL statements have returned, updated or deleted. An aggregate counts as one row. */
  rowsRead = 0;
  rowsWritten = 0;
}

/** Returns the product's storage on an in-memory database. Its syncs take virtual time, and `meter` counts its use. */
export function meteredStorage(product: Product, meter: Meter, syncMs: number = SYNC_MS): SqliteStorage {
  return new (class extends product.SqliteStorage {
    #commits = 0;
    #syncedCommits = 0;

    async sync(): Promise<void> {
      const commits = this.#commits;
      if (commits === this.#syncedCommits) return;
      await sleep(syncMs);
      this.#syncedCommits = commits;
    }

    protected beforeUse(): void {}
    protected beforeWrite(): void {}
    protected afterRollback(): void {}

    protected afterStatement(_query: string, bindings: readonly SqliteBinding[]): void {
      for (const value of bindings)
        meter.bytesWritten += typeof value === "number" ? 8 : (value?.length ?? 0);
    }

    protected afterCommit(): void {
      this.#commits++;
    }

    protected explain(error: unknown): unknown {
      return error;
    }
  })(rowCountingDatabase(meter));
}

function rowCountingDatabase(meter: Meter): SqliteDatabase {
  const database = new DatabaseSync(":memory:");
  const lastChanges = database.prepare("SELECT changes() AS count");
  return {
    exec: (query) => database.exec(query),
    prepare(query) {
      const statement = database.prepare(query);
      if (/^PRAGMA/.test(query)) return statement;
      const verb = /^\s*(INSERT|UPDATE|DELETE)/.exec(query)?.[1];
      return {
        all(...bindings) {
          const rows = statement.all(...bindings);
          const changed = verb === undefined ? 0 : (lastChanges.get()!.count as number);
          meter.rowsRead += Math.max(rows.length, verb === "INSERT" ? 0 : changed);
          meter.rowsWritten += changed;
          return rows;
        },
      };
    },
  };
}
