import { hasCode } from "../../shared/errors.ts";
import type { Configuration, LogIndex, NodeId, Term } from "../../shared/raft/types.ts";
import type { DurableStorage, SqlStorage } from "../../shared/storage/port.ts";
import type { CrashingStorage } from "./crashing-storage.ts";

/** The parts of a log entry that the invariants compare. The checksum represents the entry's content. */
export interface StoredEntry {
  readonly term: Term;
  readonly time: number;
  readonly checksum: number;
  /** The configuration in effect in a log that ends with this entry. */
  readonly configuration?: Configuration | undefined;
}

/** What a node has on its disk. */
export interface DiskContent {
  /** The entry at `index` is `log[index - 1]`. Compacted entries are filled in from the committed log. */
  readonly log: readonly StoredEntry[];
  /** The log is compacted up to this entry. */
  readonly start: LogIndex;
  readonly term: Term;
  readonly votedFor: NodeId | null;
  readonly storeId: string;
  readonly boot: number;
  readonly applied: LogIndex;
  /** The commit index that a hibernating node stored when it quiesced. */
  readonly committed: LogIndex | null;
  readonly clusterId: string | null;
}

interface DiskObserver {
  /** The first `count` committed entries. */
  committed(count: number): readonly StoredEntry[];
  /** Returns the configuration with machine names in place of node ids. */
  named(configuration: Configuration): Configuration;
  /** A transaction was written, not synced. The log has changed from index `from` on. */
  written(content: DiskContent, from: LogIndex): void;
  /** Called when a sync has finished. At least `content` survives a crash. */
  synced(content: DiskContent): void;
  /** Called when a sync begins and there are unsynced transactions. */
  syncing(): void;
  /** Called when a transaction or a sync has failed. All later transactions and syncs fail too. */
  failed(): void;
}

type ObservedEntryRow = Record<"idx" | "term" | "time" | "checksum", number> & {
  configuration: string | null;
};

const ENTRIES_FROM = `SELECT idx, term, time, checksum, CASE kind WHEN 2 THEN CAST(body AS TEXT) END AS configuration
  FROM entries WHERE idx >= ? ORDER BY idx`;

/**
 * Selects the node's term, vote and metadata. They are combined in a single query for speed, because the simulator reads
 * them after every transaction.
 */
const STATE = `SELECT term, voted_for AS votedFor, ${[
  "storeId",
  "boot",
  "applied",
  "committed",
  "clusterId",
  "logStart",
]
  .map((key) => `(SELECT value FROM meta WHERE key = '${key}') AS ${key}`)
  .join(", ")} FROM hard_state`;

type StateRow = Omit<DiskContent, "log" | "start"> & { logStart: string | null };

export const noContent: DiskContent = {
  log: [],
  start: 0,
  term: 0,
  votedFor: null,
  storeId: "",
  boot: 0,
  applied: 0,
  committed: null,
  clusterId: null,
};

/**
 * Wraps a node's storage, and reports to an observer which data is written and which is durable. The data is read from the
 * SQL tables, so the reports do not rely on the code under test.
 */
export class ObservedDisk implements DurableStorage {
  readonly sql: SqlStorage;
  readonly #storage: CrashingStorage;
  readonly #observer: DiskObserver;
  #syncsBegun = 0;
  #newestSynced = 0;
  written: DiskContent = noContent;

  constructor(storage: CrashingStorage, observer: DiskObserver) {
    this.sql = storage.sql;
    this.#storage = storage;
    this.#observer = observer;
    this.written = this.#read();
  }

  transactionSync<Result>(work: () => Result): Result {
    let result: Result;
    try {
      result = this.#storage.transactionSync(work);
    } catch (error) {
      this.#noteFailure(error);
      throw error;
    }
    const before = this.written.log;
    this.written = this.#read();
    const { log } = this.written;
    // Avoid comparing the whole logs in the usual case of an append: if the logs agree at the shorter log's last entry, the
    // change begins after that entry.
    const end = Math.min(before.length, log.length);
    const from = isEqual(before[end - 1], log[end - 1]) ? end + 1 : firstDifference(before, log);
    this.#observer.written(this.written, from);
    return result;
  }

  sync(): Promise<void> {
    const content = this.written;
    const number = ++this.#syncsBegun;
    if (this.#storage.unsynced > 0) this.#observer.syncing();
    return this.#storage.sync().then(
      () => {
        // Do not report this sync if a later sync has already finished, because that sync made more data durable.
        if (number < this.#newestSynced) return;
        this.#newestSynced = number;
        this.#observer.synced(content);
      },
      (error: unknown) => {
        this.#noteFailure(error);
        throw error;
      },
    );
  }

  /** Reports a storage failure to the observer. Ignores errors thrown by the caller's own code. */
  #noteFailure(error: unknown): void {
    if (hasCode(error, "storage-failed")) this.#observer.failed();
  }

  #read(): DiskContent {
    const findTable = "SELECT 1 AS found FROM sqlite_schema WHERE name = 'entries'";
    if (this.written === noContent && this.sql.exec(findTable).toArray().length === 0) return noContent;
    const { logStart, ...state } = this.sql.exec<StateRow>(STATE).one();
    const start = logStart === null ? 0 : (JSON.parse(logStart) as { index: LogIndex }).index;
    return { log: this.#readLog(start), start, ...state };
  }

  /**
   * Returns the stored log. Reading all rows after every transaction would be slow, so this method reads backwards only
   * until it finds an unchanged entry, and reuses the previous result for the rest. Entries up to `start` have been
   * compacted, and are filled in from the committed log.
   */
  #readLog(start: LogIndex): readonly StoredEntry[] {
    const known = this.written.log;
    for (let back = 1; ; back *= 4) {
      const from = Math.max(start + 1, known.length + 1 - back);
      const rows = this.sql.exec<ObservedEntryRow>(ENTRIES_FROM, from).toArray();
      const first = rows[0];
      const isKnown = first !== undefined && first.idx === from && isEqual(known[from - 1], first);
      if (isKnown && rows.length === 1 && from === known.length) return known;
      if (isKnown) return this.#extended(known.slice(0, from - 1), rows);
      if (from === start + 1) return this.#extended([...this.#observer.committed(start)], rows);
    }
  }

  #extended(log: StoredEntry[], rows: readonly ObservedEntryRow[]): StoredEntry[] {
    for (const { term, time, checksum, configuration: text } of rows) {
      const configuration =
        text === null ? log.at(-1)?.configuration : this.#observer.named(JSON.parse(text));
      log.push({ term, time, checksum, configuration });
    }
    return log;
  }
}

export function isEqual(
  a: StoredEntry | undefined,
  b: Pick<StoredEntry, "term" | "checksum"> | undefined,
): boolean {
  return a !== undefined && b !== undefined && a.term === b.term && a.checksum === b.checksum;
}

/** Returns the first index at which two logs differ. If the logs are equal, returns the index after their last entry. */
export function firstDifference(a: readonly StoredEntry[], b: readonly StoredEntry[]): LogIndex {
  let index = 1;
  while (isEqual(a[index - 1], b[index - 1])) index++;
  return index;
}
