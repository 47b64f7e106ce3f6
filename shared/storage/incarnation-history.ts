import { damaged, readable, rowChecksum } from "./entry-row.ts";
import type { DurableStorage, SqlStorage } from "./port.ts";

/**
 * Lists the incarnations (starts) of one data directory, so that peers can detect a rollback to an older copy. Each start
 * gets a random id, stored as `run`. A peer remembers the last id that it saw, and an older copy lacks that id. A counter
 * would not do, because the copy would reach the same numbers after a few restarts.
 *
 * Rows are kept permanently, because a peer may have been away for thousands of starts. An older release that does not know
 * this table adds no rows, which does no harm.
 */
const TABLE = `CREATE TABLE IF NOT EXISTS raft_runs (
  boot INTEGER PRIMARY KEY, run TEXT NOT NULL, checksum INTEGER NOT NULL)`;

/** Peers nearly always ask for a recent incarnation, so the search begins with the newest row. */
const NEWEST_OF = "WHERE run = ? ORDER BY boot DESC LIMIT 1";

type IncarnationRow = { boot: number; run: string; checksum: number };

export class IncarnationHistory {
  /** The random id of this incarnation. */
  readonly run: string;
  readonly #sql: SqlStorage;

  private constructor(sql: SqlStorage, run: string) {
    this.#sql = sql;
    this.run = run;
  }

  /**
   * Records a new incarnation. The node may send `run` to peers only after a `sync` has resolved. Otherwise a crash could
   * lose an id that a peer has seen, and the directory would look like an older copy.
   */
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

  /**
   * Reuses the id of the last incarnation, and writes nothing. If there is no earlier incarnation, records one with the id
   * `first`.
   */
  static keep(storage: DurableStorage, boot: number, first: string): IncarnationHistory {
    const { sql } = storage;
    storage.transactionSync(() => sql.exec(TABLE));
    const [last] = readIncarnations(sql, "ORDER BY boot DESC LIMIT 1");
    return last === undefined
      ? IncarnationHistory.begin(storage, boot, first)
      : new IncarnationHistory(sql, last.run);
  }

  /**
   * Whether this directory had an incarnation with the id `run`. Throws `storage-damaged` if a corrupt row could be that
   * incarnation.
   */
  has(run: string): boolean {
    if (run === this.run || readIncarnations(this.#sql, NEWEST_OF, run).length > 0) return true;
    // Verify all rows before returning false, because a corrupt row may have had this id.
    readIncarnations(this.#sql, "");
    return false;
  }
}

/** Reads the incarnations that the SQL clause `which` selects. Throws `storage-damaged` for a corrupt row. */
function readIncarnations(sql: SqlStorage, which: string, ...bindings: string[]): IncarnationRow[] {
  const rows = readable("raft_runs", "all rows", () =>
    sql.exec<IncarnationRow>(`SELECT boot, run, checksum FROM raft_runs ${which}`, ...bindings).toArray(),
  );
  for (const { boot, run, checksum } of rows) {
    if (rowChecksum(boot, run) !== checksum) {
      throw damaged("raft_runs", `boot=${boot}`, "its id does not match its checksum");
    }
  }
  return rows;
}
