import type { DiskSpace } from "../../shared/replica/ports.ts";
import type { Random } from "../random.ts";
import { STORE_TABLES, storedState } from "../workloads/store/stored-state.ts";
import { CrashingStorage } from "./crashing-storage.ts";
import type { VirtualProcess } from "./virtual-process.ts";

interface DiskOptions {
  readonly maxSyncMs: number;
  readonly random: Random;
}

/** A disk quota in bytes that is large enough never to be reached in a simulation. */
export const LARGE_QUOTA = 10e9;

/**
 * Tables that are left out when replicas are compared, because they hold per-node data such as the identity and uncommitted
 * entries.
 */
const ownTables = [
  ...["meta", "hard_state", "entries", "raft_runs", "raft_peers", "host_alarm"],
  // These tables may differ too, because each node snapshots an in-memory state machine on its own schedule.
  ...["raft_state", "raft_state_chunks"],
];

/** A machine's disk and its faults. It outlives the machine's processes. */
export class MachineDisk {
  /** How many times slower than usual the disk is. */
  slowdown = 1;
  /** The maximum size of the database, in bytes. */
  quota: number = LARGE_QUOTA;
  /** A hook that crashes the machine during its next sync, when entries are written but not yet durable. */
  crashAtSync: (() => void) | null = null;
  readonly #options: DiskOptions;
  readonly #process: () => VirtualProcess | null;
  #storage: CrashingStorage;
  #isStalled = false;
  #failureIsDue = false;

  /** `process` returns the machine's current process. `copied` is the initial content. */
  constructor(options: DiskOptions, process: () => VirtualProcess | null, copied: CrashingStorage | null) {
    this.#options = options;
    this.#process = process;
    this.#storage = this.#storageFrom(copied);
  }

  get storage(): CrashingStorage {
    return this.#storage;
  }

  get space(): DiskSpace {
    return { used: this.#storage.usedBytes, quota: this.quota, free: LARGE_QUOTA };
  }

  get isStalled(): boolean {
    return this.#isStalled;
  }

  /** True if a failure has been injected since the process started. */
  get failureIsDue(): boolean {
    return this.#failureIsDue;
  }

  /** No sync finishes until `unstall`. */
  stall(): void {
    this.#isStalled = true;
    this.#storage.stall();
  }

  unstall(): void {
    if (!this.#isStalled) return;
    this.#isStalled = false;
    const storage = this.#storage;
    this.#process()?.deliver(() => storage.resume());
  }

  failNext(what: "write" | "sync"): void {
    this.#failureIsDue = true;
    if (what === "write") this.#storage.failNextWrite();
    else this.#storage.failNextSync();
  }

  copy(): CrashingStorage {
    return this.#storage.copy({});
  }

  /** Replaces the content with a copy of `content`, or erases it. No process may be running. */
  replace(content: CrashingStorage | null): void {
    this.#storage.close();
    this.#storage = this.#storageFrom(content);
  }

  /** Leaves the disk as a crash does, without the faults of the last process. Returns that process's storage. */
  detach(): CrashingStorage {
    const taken = this.#storage;
    this.crashAtSync = null;
    this.#isStalled = false;
    this.#failureIsDue = false;
    this.#storage = taken.supersede(() => this.#options.random.float());
    return taken;
  }

  /** Returns a stopped node's applied index, and the rows of all tables that are derived from the log alone. */
  stored(): { readonly applied: number; readonly tables: string } {
    const { sql } = this.#storage;
    const schema = "SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name";
    const names = [...sql.exec<{ name: string }>(schema)].map(({ name }) => name);
    const tables: unknown[] = names
      .filter((name) => !ownTables.includes(name) && !STORE_TABLES.includes(name))
      // Skip scratch tables, which hold an incoming snapshot or replaced data that is being removed.
      .filter((name) => !name.startsWith("raft_scratch_"))
      .map((name) => [name, sql.exec(`SELECT * FROM ${name}`).toArray()]);
    if (names.includes("change_segments")) tables.push(storedState(sql));
    const applied = names.includes("meta")
      ? sql.exec<{ value: number }>("SELECT value FROM meta WHERE key = 'applied'").one().value
      : 0;
    return { applied, tables: JSON.stringify(tables, blobAsText) };
  }

  #storageFrom(copied: CrashingStorage | null): CrashingStorage {
    const { random, maxSyncMs } = this.#options;
    const delay = (done: () => void): void =>
      this.#process()?.later(random.between(0.1, maxSyncMs) * this.slowdown, done);
    return copied?.copy({ delay }) ?? new CrashingStorage({ delay });
  }
}

function blobAsText(_key: string, value: unknown): unknown {
  return value instanceof ArrayBuffer ? Buffer.from(value).toString("latin1") : value;
}
