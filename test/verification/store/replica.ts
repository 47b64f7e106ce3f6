import { isRefusal } from "../../../shared/protocol/refusal.ts";
import { SESSION_TABLES } from "../../../shared/replica/dedup/command-dedup.ts";
import { kindOf } from "../../../shared/replica/state-machine/kind.ts";
import { DELETION_SCHEMA } from "../../../shared/storage/deletion.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { writeMeta } from "../../../shared/storage/meta.ts";
import { schemaVersionOf } from "../../../shared/storage/schema.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import type { KeySpaceLimits } from "../../../shared/store/memory/key-cache.ts";
import type { StoreKind } from "../../../shared/store/store-kind.ts";
import type { Random } from "../../../sim/random.ts";
import { TestStorage } from "../../shared/store/support.ts";
import { isShrunk } from "./constants.ts";
import type { History } from "./history.ts";
import type { Model } from "./model.ts";
import { expectSame, showResult } from "./rows.ts";

/** Work that pauses at each `yield`, while any other step may run. */
export type Task = Generator<void, void>;

interface Watch {
  readonly name: string;
  readonly isPrefix: boolean;
  isWoken: boolean;
}

/** Everything that a crash destroys. */
interface Memory {
  readonly log: LogStore;
  readonly store: KeyValueStore;
  readonly readers: Set<Task>;
  readonly watches: Watch[];
  applied: number;
  compaction: Task | null;
  snapshot: Task | null;
}

function drawLimits(random: Random): KeySpaceLimits {
  return {
    dirtyKeys: random.pick([1, 3, 5, 8, 12, 20, 1000]),
    dirtyChanges: random.pick([10, 25, 60, 1000, 1000]),
    dirtySegments: random.pick([4, 10, 30, 1e9]),
    keysPerFlush: random.pick([1, 1, 1, 1, 2, 4, 512]),
    changesPerFlush: random.pick([1, 4, 16, 1024]),
    deletedKeys: random.pick([0, 1, 1, 3, 1000]),
    prefixesLookedUp: random.pick([1, 2, 256]),
    deletionsWaiting: random.pick([0, 2, 8192]),
    trimmedBytes: random.pick([0, 256]),
    cachedBytes: random.pick([0, 0, 1500, 8 << 20]),
    batchCacheBytes: random.pick([0, 1, 3000, 24 << 20, 24 << 20]),
    quiescedRecords: random.pick([0, 0, 0, 0, 3, 128]),
    readAheadBytes: random.pick([0, 3000, 20_000, 48 << 20]),
  } satisfies Required<KeySpaceLimits>;
}

/** A store and its log, driven as a node drives them. Each replica has its own limits and its own schedule. */
export class Replica {
  readonly name: string;
  readonly history: History;
  readonly storage = new TestStorage();
  memory: Memory;
  readonly #limits: KeySpaceLimits;
  /** The probability that the replica stops before the next committed entry. */
  readonly #lag: number;

  constructor(name: string, history: History) {
    this.name = name;
    this.history = history;
    this.#limits = drawLimits(history.random);
    this.#lag = history.random.pick([0, 0, 0.3]);
    history.trace(`${name} has the limits ${JSON.stringify(this.#limits)}`);
    const { storage } = this;
    storage.sql.exec("DROP TABLE entries");
    const log = LogStore.open(storage, { id: name, mintStoreId: () => name });
    storage.transactionSync(() => {
      log.saveHardState({ term: 1, votedFor: null });
      log.bindCluster("cluster");
      writeMeta(storage.sql, "schemaVersion", schemaVersionOf(history.level));
      for (const { table, columns } of SESSION_TABLES) storage.sql.exec(`CREATE TABLE ${table} (${columns})`);
    });
    this.memory = this.#open();
  }

  get store(): KeyValueStore {
    return this.memory.store;
  }

  /** What the store must contain now. */
  get model(): Model {
    return this.history.modelAt(this.memory.applied);
  }

  trace(line: string): void {
    this.history.trace(`  ${this.name} at ${this.memory.applied}: ${line}`);
  }

  #open(): Memory {
    const log = LogStore.open(this.storage, { id: this.name, mintStoreId: () => this.name });
    const store = new KeyValueStore(this.#limits);
    store.followLevel(this.history.level);
    store.open(this.storage, log.applied);
    log.saveChecked(this.storage);
    return {
      log,
      store,
      applied: log.applied,
      readers: new Set(),
      watches: [],
      compaction: null,
      snapshot: null,
    };
  }

  restart(): void {
    this.trace("restart");
    this.memory = this.#open();
  }

  /** Flushes, and runs `more` in the same transaction. */
  flush(more?: () => void): void {
    this.trace("flush");
    const { store, log, applied } = this.memory;
    this.storage.transactionSync(() => {
      store.flush();
      log.saveApplied(applied);
      more?.();
    });
  }

  watch(name: string, isPrefix: boolean): void {
    const watch = { name, isPrefix, isWoken: false };
    this.memory.watches.push(watch);
    this.store[isPrefix ? "onChangeUnder" : "onChange"](name, () => {
      watch.isWoken = true;
    });
  }

  /** Applies committed entries. It may stop early, even between preparing an entry and applying it. */
  applySome(): void {
    const { random, lastIndex } = this.history;
    while (this.memory.applied < lastIndex && !random.chance(this.#lag)) {
      if (!this.#applyNext() && random.chance(0.3)) return;
    }
  }

  applyAll(): void {
    while (this.memory.applied < this.history.lastIndex) this.#applyNext();
  }

  /** Returns false if the entry needs more preparation. */
  #applyNext(): boolean {
    const { store, log, applied } = this.memory;
    const { entry, result } = this.history.at(applied + 1);
    if (log.lastIndex < entry.index) this.storage.transactionSync(() => log.append([entry]));
    if (!store.prepare(entry)) return false;
    const actual = store.apply(entry);
    this.memory.applied++;
    expectSame(`result of entry ${entry.index}`, showResult(actual), result);
    if (entry.data.schema === DELETION_SCHEMA && !isRefusal(actual)) this.#erase();
    this.#checkWatches();
    if ((kindOf(this.store) as StoreKind).isFlushFull!()) this.flush();
    return true;
  }

  #erase(): void {
    const { store, log, applied } = this.memory;
    this.history.allowForgetting(applied);
    this.storage.transactionSync(() => {
      store.erase(this.storage, applied);
      log.saveApplied(applied);
      for (let reached = 0; reached < applied - 1;) reached = log.sweep(reached, applied - 1, () => false);
    });
    this.restart();
  }

  #checkWatches(): void {
    const { model } = this;
    // With more subscriptions than this constant, a prefix deletion may also wake those whose keys were absent.
    const mayWakeIdly = isShrunk("store/key-space/key-space", "MAX_CHECKED_SUBSCRIPTIONS");
    for (const watch of this.memory.watches) {
      const { name, isPrefix, isWoken } = watch;
      const hasChanged = (isPrefix ? model.lastChangeUnder(name) : model.lastChangeOf(name)) === model.index;
      if (hasChanged || !mayWakeIdly) expectSame(`wake-up of the watch on "${name}"`, isWoken, hasChanged);
      watch.isWoken = false;
    }
  }
}
