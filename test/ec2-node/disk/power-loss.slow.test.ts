import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { describe, expect, it } from "vitest";
import type { NodeStorage } from "../../../ec2-node/disk/storage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import type { FileSyncs, SyncedFile } from "../../../ec2-node/disk/write-ahead-log.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { LogEntry, UncountedEntry } from "../../../shared/storage/entry.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { command, noop } from "../../shared/storage/entries.ts";
import { randomFrom } from "../../support/random.ts";
import { seeds } from "../../support/seed.ts";
import { PowerLossDisk } from "./power-loss.ts";

const A = { id: "A", mintStoreId: () => "store-1" };
/** A WAL limit of about eight pages, so that a checkpoint runs every few transactions. */
const WAL_LIMIT_BYTES = 32 * 1024;
const STEPS = 140;
/** To run more seeds: RAFT_POWER_LOSS_SEEDS=500 npx vitest run test/ec2-node/disk/power-loss.slow.test.ts */
const SEEDS = Number(process.env.RAFT_POWER_LOSS_SEEDS ?? 10);
/** Each kind of event in `Coverage` must occur more often than this. */
const RARE = 5;
/** Run while an event is still rare. A seed has one failed start on average, so ten seeds have too few in one run of twenty. */
const SPARE_SEEDS = 20;
/** Each deliberately broken storage (mutant) must be caught within this number of seeds. */
const MUTANT_SEEDS = 60;

interface Broken {
  /** Creates, for each run, a predicate that selects the syncs to skip. */
  readonly lies?: () => (file: SyncedFile, now: boolean) => boolean;
  readonly patch?: (storage: NodeStorage) => void;
  /** Selects the files whose rewrite at startup is skipped. */
  readonly trusts?: (file: SyncedFile) => boolean;
}

interface Coverage {
  images: number;
  /** Number of disk images taken while a checkpoint was syncing the database, or the invalidated WAL header. */
  inCopy: number;
  inVoid: number;
  /** Number of transactions written while a checkpoint was waiting for a sync. */
  hasty: number;
  /** Transactions that made the database smaller. */
  shrunk: number;
  kills: number;
  /** Number of failed syncs, and number of starts whose first sync failed. */
  failures: number;
  failedStarts: number;
}

const nothingYet = (): Coverage => ({
  images: 0,
  inCopy: 0,
  inVoid: 0,
  hasty: 0,
  shrunk: 0,
  kills: 0,
  failures: 0,
  failedStarts: 0,
});

/** Use an in-memory file system if there is one, because these tests need no real durability. */
const IN_MEMORY = existsSync("/dev/shm") ? "/dev/shm" : tmpdir();

const DISK_FAILED = /^The disk of data directory \S+ failed/;
const isDatabase = (file: SyncedFile): boolean => file.path.endsWith("sqlite");
/** Syncs that do nothing, because a disk image is only checked and need not be durable. */
const noSyncs: FileSyncs = { fdatasync: async () => {}, fdatasyncNow: () => {}, rewrite: () => {} };
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/**
 * Runs one machine through a seeded random sequence of transactions, sync requests, sync completions and kills. After any of
 * these it can check the disk image that a power failure would leave. Throws at the first incorrect image.
 */
class Machine {
  readonly coverage = nothingYet();
  readonly #root = mkdtempSync(join(IN_MEMORY, "raft-lite-power-"));
  readonly #random: () => number;
  readonly #broken: Broken;
  readonly #held: { file: SyncedFile; release: () => void }[] = [];
  readonly #abandoned: { release: () => void }[] = [];
  readonly #opened: NodeStorage[] = [];
  #holds = true;
  #fails = false;
  #directories = 0;
  #disk: PowerLossDisk;
  #storage: NodeStorage;
  #log: LogStore;
  #synced: SyncedFile | null = null;
  /** Element n is the log after transaction n. That transaction sets the term to n, so the term identifies the state. */
  readonly #states: (readonly LogEntry[])[] = [[]];
  /** The number of the last transaction that was acknowledged as durable. */
  #acknowledged = 0;

  constructor(seed: number, broken: Broken = {}) {
    this.#random = randomFrom(seed);
    this.#broken = broken;
    const lies = broken.lies?.() ?? (() => false);
    this.#disk = new PowerLossDisk({
      lies,
      fails: () => this.#fails,
      trusts: broken.trusts,
      hold: async (file) => {
        if (this.#holds) await new Promise<void>((resolve) => this.#held.push({ file, release: resolve }));
        this.#synced = file;
      },
    });
    this.#storage = this.#random() < 0.5 ? this.#open(this.#nextDirectory()) : this.#openAtSecondAttempt();
    this.#log = LogStore.open(this.#storage, A);
  }

  async run(): Promise<void> {
    for (let step = 0; step < STEPS; step++) {
      const chance = this.#random();
      if (chance < 0.35) this.#write();
      else if (chance < 0.55) this.#sync();
      else if (chance < 0.97) await this.#release();
      else if (chance < 0.985) await this.#kill();
      else await this.#fail();
      if (this.#random() < 0.4) await this.#look();
    }
  }

  async dispose(): Promise<void> {
    this.#holds = false;
    for (const { release } of [...this.#held, ...this.#abandoned]) release();
    // Closing a failed storage rejects with the same failure.
    for (const storage of this.#opened) await storage.close().catch(() => {});
    await rm(this.#root, { recursive: true, force: true });
  }

  #open(directory: string): NodeStorage {
    const options = { files: this.#disk, walLimitBytes: WAL_LIMIT_BYTES, keptFreeBytes: 0 };
    const storage = openNodeStorage(directory, options);
    this.#broken.patch?.(storage);
    this.#opened.push(storage);
    return storage;
  }

  #openAtSecondAttempt(): NodeStorage {
    this.#fails = true;
    expect(() => this.#open(this.#nextDirectory())).toThrow(DISK_FAILED);
    this.#fails = false;
    return this.#restart();
  }

  /** The sync that a checkpoint is waiting for, or null if no checkpoint is waiting. */
  get #waiting(): "database" | "void header" | null {
    const [held] = this.#held;
    if (held === undefined) return null;
    if (isDatabase(held.file)) return "database";
    return this.#synced !== null && isDatabase(this.#synced) ? "void header" : null;
  }

  #write(): void {
    if (this.#waiting !== null) this.coverage.hasty++;
    if (this.#random() < 0.1) this.#storage.transactionSync(() => "nothing");
    const before = this.#states.at(-1)!;
    const term = this.#states.length;
    const back = this.#random() < 0.2 ? Math.floor(this.#random() * 4) : 0;
    // Occasionally truncate most of the log, so that the following transactions shrink the file.
    const kept = before.slice(0, this.#random() < 0.05 ? 3 : Math.max(0, before.length - back));
    const entries = Array.from(
      { length: 1 + Math.floor(this.#random() * 5) },
      (_, offset): UncountedEntry => {
        const index = kept.length + 1 + offset;
        const bytes = new Uint8Array(Math.floor(this.#random() * 2500)).fill(term);
        return offset === 0 ? noop(index, term) : command(index, term, bytes);
      },
    );
    const written = this.#storage.transactionSync(() => {
      this.#log.saveHardState({ term, votedFor: `node-${term}` });
      const pages = this.#pages;
      this.#storage.shrinkSome();
      if (this.#pages < pages) this.coverage.shrunk++;
      return this.#log.append(entries);
    });
    this.#states.push([...kept, ...written]);
  }

  get #pages(): number {
    const count = "SELECT page_count AS pages FROM pragma_page_count";
    return this.#storage.sql.exec<{ pages: number }>(count).one().pages;
  }

  #sync(): void {
    const target = this.#states.length - 1;
    // Do not await the sync, because it may never finish. If it fails, the next storage operation reports that.
    this.#storage.sync().then(
      () => {
        this.#acknowledged = Math.max(this.#acknowledged, target);
      },
      () => {},
    );
  }

  async #release(): Promise<void> {
    this.#held.shift()?.release();
    await settled();
  }

  /** Makes the disk fail, which ends the process. The disk works again at the first or second restart. */
  async #fail(): Promise<void> {
    this.coverage.failures++;
    this.#fails = true;
    try {
      this.#write();
    } catch (error) {
      // The write failed because it had to finish a checkpoint first.
      expect(error).toMatchObject({ code: "storage-failed" });
    }
    const failed = expect(this.#storage.sync()).rejects.toThrow(DISK_FAILED);
    while (this.#held.length > 0) await this.#release();
    await failed;
    if (this.#random() < 0.5) {
      this.coverage.failedStarts++;
      expect(() => this.#restart()).toThrow(DISK_FAILED);
    }
    this.#fails = false;
    await this.#kill();
  }

  #restart(): NodeStorage {
    const directory = this.#nextDirectory();
    // Operations that the dead process still had under way never report their result.
    this.#abandoned.push(...this.#held.splice(0));
    this.#synced = null;
    this.#disk = this.#disk.killInto(directory);
    return this.#open(directory);
  }

  async #kill(): Promise<void> {
    this.coverage.kills++;
    this.#storage = this.#restart();
    this.#log = LogStore.open(this.#storage, A);
    // Opening the storage reads all transactions and makes them durable, so all count as acknowledged.
    this.#acknowledged = this.#states.length - 1;
    expect(this.#log.hardState.term).toBe(this.#acknowledged);
  }

  /** Simulates a power failure on a copy of the files, and checks the result. */
  async #look(): Promise<void> {
    this.coverage.images++;
    if (this.#waiting === "database") this.coverage.inCopy++;
    if (this.#waiting === "void header") this.coverage.inVoid++;
    const directory = this.#nextDirectory();
    this.#disk.crashInto(directory, this.#random, this.#random() < 0.5 ? 4096 : 512);
    const storage = openNodeStorage(directory, { files: noSyncs });
    const log = LogStore.open(storage, A);
    const found = log.hardState.term;
    expect(found).toBeGreaterThanOrEqual(this.#acknowledged);
    expect(found).toBeLessThan(this.#states.length);
    const expected = this.#states[found]!;
    expect(log.lastIndex).toBe(expected.length);
    if (found > 0) expect(log.hardState.votedFor).toBe(`node-${found}`);
    if (expected.length > 0) expect(log.read(1, expected.length, Number.POSITIVE_INFINITY)).toEqual(expected);
    await storage.close();
    const database = new DatabaseSync(join(directory, "raft.sqlite"));
    expect(database.prepare("PRAGMA integrity_check").all()).toEqual([{ integrity_check: "ok" }]);
    database.close();
    rmSync(directory, { recursive: true });
  }

  #nextDirectory(): string {
    this.#directories++;
    return join(this.#root, `${this.#directories}`);
  }
}

async function runSeed(seed: number, broken?: Broken): Promise<Coverage> {
  const machine = new Machine(seed, broken);
  try {
    await machine.run();
    return machine.coverage;
  } finally {
    await machine.dispose();
  }
}

describe("a power failure at any moment", () => {
  it("a power failure keeps every acknowledged transaction, and keeps later ones atomic and in order", async () => {
    const total = nothingYet();
    for (const [done, seed] of seeds(SEEDS + SPARE_SEEDS).entries()) {
      if (done >= SEEDS && Object.values(total).every((count) => count > RARE)) break;
      const coverage = await runSeed(seed);
      for (const name of Object.keys(total) as (keyof Coverage)[]) total[name] += coverage[name];
    }
    for (const [name, count] of Object.entries(total)) expect(count, name).toBeGreaterThan(RARE);
  }, 600_000);

  const mutants: readonly [title: string, broken: Broken][] = [
    ["trusts the log that it reads after a failed sync", { trusts: (file) => !isDatabase(file) }],
    ["trusts a new database whose first sync failed", { trusts: isDatabase }],
    ["acknowledges before the log is durable", { lies: () => (file, now) => !now && !isDatabase(file) }],
    ["invalidates the WAL header before the database is durable", { lies: () => (file) => isDatabase(file) }],
    [
      "writes before the invalidated WAL header is durable",
      {
        lies: () => {
          let previous: SyncedFile | null = null;
          return (file) => {
            const lies = !isDatabase(file) && previous !== null && isDatabase(previous);
            previous = file;
            return lies;
          };
        },
      },
    ],
    [
      "writes in the middle of a checkpoint",
      { patch: (storage) => Object.assign(storage, { beforeWrite: () => {} }) },
    ],
    [
      "does not sync what a killed process had written",
      {
        lies: () => {
          let calls = 0;
          return (_file, now) => {
            if (!now) calls = 0;
            else calls++;
            return now && calls <= 2;
          };
        },
      },
    ],
  ];
  it.each(mutants)(
    "the power failure test catches a storage adapter that %s",
    { tags: "extended" },
    async (_title, broken) => {
      const caught = async (): Promise<unknown> => {
        for (let seed = 1; seed <= MUTANT_SEEDS; seed++) {
          try {
            await runSeed(seed, broken);
          } catch (error) {
            return error;
          }
        }
        return null;
      };
      // The mutant must be caught by lost or torn data, not by an error in the test.
      expect(await caught()).toSatisfy((error: unknown) =>
        error instanceof RaftLiteError
          ? error.code === "storage-damaged"
          : (error as Error)?.name === "AssertionError",
      );
    },
  );
});
