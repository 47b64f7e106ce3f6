import type { DatabaseSync } from "node:sqlite";
import { RaftLiteError } from "../../shared/errors.ts";
import type { SqliteBinding } from "../../shared/storage/sqlite.ts";
import { SqliteStorage } from "../../shared/storage/sqlite.ts";

export interface CrashingStorageOptions {
  /** Calls `done` when the disk has finished a sync, after a virtual time. Default: in a microtask. */
  readonly delay?: (done: () => void) => void;
}

/** Which unsynced transactions survive a crash: a random prefix, none, or all. */
type Survival = "random" | "none" | "all";

interface LoggedStatement {
  readonly query: string;
  readonly bindings: readonly SqliteBinding[];
}

/**
 * The most durable transactions that the journal keeps. Beyond this number they are applied to the base database (`#image`)
 * and forgotten. That limits the journal's memory, and the time to replay it after a crash.
 */
const MAX_JOURNAL = 2000;

/**
 * A simulated disk, backed by an in-memory SQLite database. A crash keeps the synced transactions and a prefix of the
 * unsynced transactions. The behaviour is deterministic.
 *
 * `crash` returns a new storage for the restarted machine. The crashed node's code may still run, but every call to the old
 * storage throws `storage-crashed`, and its syncs never resolve.
 */
export class CrashingStorage extends SqliteStorage {
  readonly #options: CrashingStorageOptions;
  readonly #live: DatabaseSync;
  /**
   * The base database, without the transactions in `#journal`. A crash is simulated by replaying only the surviving
   * transactions on this database.
   */
  readonly #image: DatabaseSync;
  /** The transactions after `#image`, oldest first. The first `#durable` transactions are durable. */
  readonly #journal: LoggedStatement[][] = [];
  #durable = 0;
  /** Transactions that were moved from the journal into the image. */
  #moved = 0;
  #open: LoggedStatement[] = [];
  #failure: RaftLiteError | null = null;
  #usedBytes = 0;
  #failsNextWrite = false;
  #failsNextSync = false;
  #stalled: (() => void)[] | null = null;

  /** `content` is the bytes of an earlier storage's database. */
  constructor(options: CrashingStorageOptions = {}, content: Uint8Array | null = null) {
    const live = databaseOf(content);
    super(live);
    this.#options = options;
    this.#live = live;
    this.#image = databaseOf(content);
  }

  /** How many transactions are written and not durable. */
  get unsynced(): number {
    return this.#journal.length - this.#durable;
  }

  /** The value of `sql.databaseSize`, but still readable after the storage has failed. */
  get usedBytes(): number {
    if (this.#failure === null) this.#usedBytes = this.sql.databaseSize;
    return this.#usedBytes;
  }

  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.beforeUse();
      if (this.unsynced === 0) {
        resolve();
        return;
      }
      const target = this.#moved + this.#journal.length;
      const fails = this.#failsNextSync;
      this.#failsNextSync = false;
      const finish = (): void => {
        if (this.#failure?.code === "storage-crashed") return;
        if (this.#stalled !== null) {
          this.#stalled.push(finish);
          return;
        }
        if (fails) this.#failure ??= new RaftLiteError("storage-failed", "The simulated disk failed a sync.");
        if (this.#failure !== null) {
          reject(this.#failure);
          return;
        }
        this.#durable = Math.max(this.#durable, target - this.#moved);
        if (this.#durable > MAX_JOURNAL) this.#moveIntoImage();
        resolve();
      };
      if (this.#options.delay === undefined) queueMicrotask(finish);
      else this.#options.delay(finish);
    });
  }

  /**
   * Simulates a power failure, and returns the restarted machine's storage. That storage has all durable transactions, and a
   * prefix of the unsynced transactions. If `survival` is "random", `random` (uniform in 0 … 1) decides the prefix's length.
   * Everything that survives is then durable, as a real storage ensures when it is opened. Pending syncs never resolve.
   */
  crash(random: () => number, survival: Survival = "random"): CrashingStorage {
    const restarted = this.supersede(random, survival);
    this.close();
    return restarted;
  }

  /** Like `crash`, but the old storage stays readable and writable until `close`. Its later writes never become durable. */
  supersede(random: () => number, survival: Survival = "random"): CrashingStorage {
    if (this.#failure?.code === "storage-crashed") throw this.#failure;
    this.stall();
    const share = survival === "random" ? random() : survival === "all" ? 1 : 0;
    const kept = Math.min(this.unsynced, Math.floor(share * (this.unsynced + 1)));
    const left = this.#journal.slice(0, this.#durable + kept);
    return new CrashingStorage(this.#options, this.#bytesAfter(left));
  }

  close(): void {
    this.#failure = new RaftLiteError("storage-crashed", "This machine has crashed.");
    this.#live.close();
    this.#image.close();
  }

  /** Another disk with the same content. */
  copy(options: CrashingStorageOptions = this.#options): CrashingStorage {
    return new CrashingStorage(options, this.#live.serialize());
  }

  /** Serializes the database with the surviving transactions `left`. Uses the live database if none was lost. */
  #bytesAfter(left: readonly LoggedStatement[][]): Uint8Array {
    if (left.length === this.#journal.length) return this.#live.serialize();
    replay(this.#image, left);
    return this.#image.serialize();
  }

  /** Makes the next transaction or single write fail. Every later call to the storage then fails too. */
  failNextWrite(): void {
    this.#failsNextWrite = true;
  }

  /** The next sync rejects, and all later calls fail. */
  failNextSync(): void {
    this.#failsNextSync = true;
  }

  /** Simulates a stalled disk: writes still succeed, but no sync resolves until `resume` is called. */
  stall(): void {
    this.#stalled ??= [];
  }

  /** Ends a stall: the waiting syncs resolve in order. */
  resume(): void {
    const held = this.#stalled ?? [];
    this.#stalled = null;
    for (const finish of held) finish();
  }

  protected override beforeUse(): void {
    if (this.#failure !== null) throw this.#failure;
  }

  protected override beforeWrite(): void {
    if (!this.#failsNextWrite) return;
    this.#failsNextWrite = false;
    this.#failure = new RaftLiteError("storage-failed", "The simulated disk failed a write.");
    throw this.#failure;
  }

  protected override afterStatement(query: string, bindings: readonly SqliteBinding[]): void {
    const copies = bindings.map((value) => (value instanceof Uint8Array ? value.slice() : value));
    this.#open.push({ query, bindings: copies });
  }

  protected override afterCommit(): void {
    this.#journal.push(this.#open);
    this.#open = [];
  }

  protected override afterRollback(): void {
    this.#open = [];
  }

  protected override explain(error: unknown): unknown {
    return error;
  }

  #moveIntoImage(): void {
    replay(this.#image, this.#journal.splice(0, this.#durable));
    this.#moved += this.#durable;
    this.#durable = 0;
  }
}

function databaseOf(content: Uint8Array | null): DatabaseSync {
  // Loaded on demand, so that `raft-lite/sim` imports no module of Node, and its checkers load on any host.
  const sqlite = process.getBuiltinModule("node:sqlite");
  const database = new sqlite.DatabaseSync(":memory:");
  // Skip empty content, because a database that was never written has no pages to load.
  if (content !== null && content.length > 0) database.deserialize(content);
  return database;
}

function replay(database: DatabaseSync, transactions: readonly (readonly LoggedStatement[])[]): void {
  const prepared = new Map<string, ReturnType<DatabaseSync["prepare"]>>();
  database.exec("BEGIN");
  for (const { query, bindings } of transactions.flat()) {
    if (bindings.length === 0) {
      // Use `exec`, because the query may hold several statements.
      database.exec(query);
      continue;
    }
    prepared.getOrInsertComputed(query, () => database.prepare(query)).all(...bindings);
  }
  database.exec("COMMIT");
}
