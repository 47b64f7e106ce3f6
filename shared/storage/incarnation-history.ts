import { damaged, readable, rowChecksum } from "./entry-row.ts";
import type { DurableStorage, SqlStorage } from "./port.ts";

/**
 * The starts of one data directory, each with a random id. An older copy of the directory lacks the ids of later starts, so
 * a peer that saw one of those can tell the copy from the original. Numbers of starts would not do: a copy counts on.
 *
 * Rows are kept for ever, because a peer may have been away for thousands of starts. An older release that does not know
 * this table adds no rows, which does no harm.
 */
const TABLE = `CREATE TABLE IF NOT EXISTS raft_runs (
  boot INTEGER PRIMARY KEY, run TEXT NOT NULL, checksum INTEGER NOT NULL)`;

/** Peers nearly always ask for a recent start, so the newest row is looked for first. */
const NEWEST_OF = "WHERE run = ? ORDER BY boot DESC LIMIT 1";

type RunRow = { boot: number; run: string; checksum: number };

export class IncarnationHistory {
  /** Random id of this start. */
  readonly run: string;
  readonly #sql: SqlStorage;

  private constructor(sql: SqlStorage, run: string) {
    this.#sql = sql;
    this.run = run;
  }

  /** Records a start. The node may send `run` to others only after a `sync` has resolved. */
  static begin(storage: DurableStorage, boot: number, run: string): IncarnationHistory {
    const { sql } = storage;
    return storage.transactionSync(() => {
      sql.exec(TABLE);
      sql.exec(
        "INSERT INTO raft_runs (boot, run, checksum) VALUES (?, ?, ?)",
        boot,
        run,
        rowChecksum(boot, run),
      );
      return new IncarnationHistory(sql, run);
    });
  }

  /** Whether one of this directory's starts had that id. Throws `storage-damaged` if a damaged row hides the answer. */
  has(run: string): boolean {
    if (run === this.run || readRuns(this.#sql, NEWEST_OF, run).length > 0) return true;
    // A damaged row may have had this id, so all rows are verified before the answer is no.
    readRuns(this.#sql, "");
    return false;
  }
}

/** Throws `storage-damaged` for a row that is not as it was written. */
function readRuns(sql: SqlStorage, which: string, ...bindings: string[]): RunRow[] {
  const rows = readable("raft_runs", "all rows", () =>
    sql.exec<RunRow>(`SELECT boot, run, checksum FROM raft_runs ${which}`, ...bindings).toArray(),
  );
  for (const { boot, run, checksum } of rows) {
    if (rowChecksum(boot, run) !== checksum) {
      throw damaged("raft_runs", `boot=${boot}`, "its id does not match its checksum");
    }
  }
  return rows;
}
