import type { HardState, NodeId } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { DurableStorage } from "../../storage/port.ts";
import type { ExcusedTime } from "./excused-time.ts";

/** A write that the Raft instance has requested, with the entries in their stored form. */
export interface QueuedWrite {
  /** The core numbers its writes from 1. */
  readonly number: number;
  readonly hardState?: HardState | undefined;
  readonly leader?: NodeId | undefined;
  readonly entries: readonly LogEntry[];
}

interface GroupCommitHooks {
  /** Called inside the transaction, after the entries. Flushes the applied state if that is due, or if `all` is set. */
  readonly flushApplied: (all: boolean) => void;
  /** Called when all writes up to `number` are durable. For `startedAt`, see `GroupCommit.startedAt`. */
  readonly written: (number: number, startedAt: number) => void;
  readonly failed: (error: unknown) => void;
  readonly excused: ExcusedTime;
}

/**
 * Group commit: all writes that arrive while one is in flight go into the next, as one transaction and one sync. The
 * transaction also holds the applied state and the applied index, when a flush is due.
 */
export class GroupCommit {
  readonly #storage: DurableStorage;
  readonly #log: LogStore;
  readonly #hooks: GroupCommitHooks;
  #queue: QueuedWrite[] = [];
  #startedAt: number | null = null;
  #groups = 0;
  #isSyncDue = false;
  /** The number of the last write that `writeAhead` has left for the next sync, or 0. */
  #writtenAhead = 0;

  constructor(storage: DurableStorage, log: LogStore, hooks: GroupCommitHooks) {
    this.#storage = storage;
    this.#log = log;
    this.#hooks = hooks;
  }

  get isWriting(): boolean {
    return this.#startedAt !== null;
  }

  /** When the write in flight was started, plus the time that is not the disk's fault; null when there is none. */
  get startedAt(): number | null {
    return this.#startedAt === null ? null : this.#startedAt + this.#hooks.excused.ms;
  }

  /** Call it at the start of each turn of the node's loop. */
  turnBegins(): void {
    if (this.#startedAt !== null) this.#hooks.excused.turnBegins();
  }

  /** Whether all queued writes have been written. They may not be durable yet. */
  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** The number of groups that were started. */
  get groups(): number {
    return this.#groups;
  }

  add(write: QueuedWrite): void {
    this.#queue.push(write);
  }

  /** Makes the next `start` sync even if nothing is queued. Call it after a transaction outside a group commit. */
  syncSoon(): void {
    this.#isSyncDue = true;
  }

  /**
   * Starts the next group unless one is in flight. `all`: flush all applied state. `isDue`: write even if no entry is
   * queued.
   */
  start(now: number, all = false, isDue = all): void {
    if (this.#startedAt !== null || (this.#queue.length === 0 && !isDue && !this.#isSyncDue)) return;
    this.#isSyncDue = false;
    const number = this.#queue.at(-1)?.number ?? this.#writtenAhead;
    this.#writtenAhead = 0;
    this.#startedAt = now;
    this.#hooks.excused.reset();
    this.#groups++;
    if (!this.#write(all)) return;
    this.#storage.sync().then(() => {
      const startedAt = this.startedAt ?? now;
      this.#startedAt = null;
      this.#hooks.written(number, startedAt);
    }, this.#hooks.failed);
  }

  /**
   * Writes the next group with all applied state, although a sync is in flight. The next `start` syncs it. This is for a node
   * that stops, and cannot wait for a slow disk.
   */
  writeAhead(): void {
    this.#writtenAhead = this.#queue.at(-1)?.number ?? this.#writtenAhead;
    this.#isSyncDue = true;
    this.#write(true);
  }

  /** Writes the queue in one transaction. Returns false if that has failed. */
  #write(all: boolean): boolean {
    const group = this.#queue;
    this.#queue = [];
    try {
      this.#storage.transactionSync(() => {
        for (const { hardState, leader, entries } of group) {
          if (hardState) this.#log.saveHardState(hardState);
          if (leader !== undefined) this.#log.saveLeader(leader);
          this.#log.append(entries);
        }
        this.#hooks.flushApplied(all);
      });
      return true;
    } catch (error) {
      this.#hooks.failed(error);
      return false;
    }
  }
}
