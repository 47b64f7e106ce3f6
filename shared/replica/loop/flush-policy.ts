import type { LogStore } from "../../storage/log-store.ts";
import type { Compaction } from "../compaction/compaction.ts";
import type { RaftReader } from "../core.ts";
import type { DiskQuota } from "../disk/disk-quota.ts";
import type { Lifecycle } from "../hibernation.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Applier } from "../state-machine/applier.ts";

interface FlushParts {
  readonly applier: Applier;
  readonly diskQuota: DiskQuota;
  readonly lifecycle: Lifecycle;
  readonly log: LogStore;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly tail: LogTail;
}

/**
 * With this many unflushed entries, a hibernating node flushes instead of deferring. Every start must replay the unflushed
 * entries, so this limit keeps starts quick.
 */
const MAX_REPLAYED = 100;

/**
 * Decides when applied changes are flushed. A node that quiesces stores what it has applied, because an evicted
 * Durable Object serves reads from storage alone.
 */
export class FlushPolicy {
  readonly #parts: FlushParts;
  readonly #compaction: Pick<Compaction, "hasMuchData" | "isIdle">;
  #wasQuiesced = false;
  /** `searched` is the last index that was scanned for delete commands. `last` is the index of the newest delete command found. */
  readonly #deletions = { searched: 0, last: 0 };

  constructor(parts: FlushParts, compaction: Pick<Compaction, "hasMuchData" | "isIdle">) {
    this.#compaction = compaction;
    this.#parts = parts;
  }

  /** Returns true if the node has quiesced since the previous call. Call it once in each loop turn. */
  quiesces(now: number): boolean {
    const { raft, applier, lifecycle } = this.#parts;
    const wasQuiesced = this.#wasQuiesced;
    this.#wasQuiesced = raft.quiet;
    if (wasQuiesced && lifecycle.defersFlush) applier.postponeFlush(now);
    return !wasQuiesced && this.#wasQuiesced;
  }

  /**
   * Whether the flush is deferred (see `Lifecycle.defersFlush`). Only a flush frees the space of deleted data, so a node
   * does not defer on a full disk, or after a deletion if it holds a lot of data.
   */
  get defers(): boolean {
    const { lifecycle, raft, diskQuota, applier, log } = this.#parts;
    if (!lifecycle.defersFlush || !raft.quiet || diskQuota.isFull) return false;
    if (applier.applied - log.applied >= MAX_REPLAYED || applier.hasUnwrittenSnapshot) return false;
    return !(this.#compaction.hasMuchData && this.#hasUnflushedDeletion());
  }

  #hasUnflushedDeletion(): boolean {
    const { log, tail, applier, options } = this.#parts;
    const deletions = this.#deletions;
    for (const { index, kind, data } of tail.range(
      Math.max(deletions.searched, log.applied) + 1,
      applier.applied,
    )) {
      if (kind === "command" && options.stateMachine.deletes?.(data.schema, data.bytes))
        deletions.last = index;
    }
    deletions.searched = applier.applied;
    return deletions.last > log.applied;
  }

  /** Whether the flush is deferred and the commit index, which is stored instead, still has to be written. */
  get commitIsDue(): boolean {
    const { applier, log } = this.#parts;
    return this.defers && (applier.applied > log.committed || this.#mustMarkSettled);
  }

  /**
   * Whether to store a mark that compaction has finished. A hibernating node cannot otherwise tell at startup whether its
   * eviction interrupted a compaction round. Without the mark it runs another round to be safe.
   */
  get #mustMarkSettled(): boolean {
    return !this.#parts.log.isSettled && this.#compaction.isIdle && this.#compaction.hasMuchData;
  }

  /** Stores the commit index if the flush is deferred. Call it inside a write's transaction, before the flush. */
  saveCommit(): void {
    const { applier, log } = this.#parts;
    if (!this.defers) return;
    log.saveCommitted(applier.applied);
    if (this.#mustMarkSettled) log.saveSettled();
  }

  /**
   * Whether applied state must be flushed now. An active node flushes at its deadline, or earlier if the flush is overdue.
   * A quiesced node flushes any remaining changes at once, unless it defers flushes.
   * Changes remain if it quiesced while a write was in flight.
   */
  isDue(now: number): boolean {
    const { raft, applier } = this.#parts;
    return raft.quiet ? applier.isDirty && !this.defers : applier.isFlushOverdue || now >= applier.flushAt;
  }

  get deadline(): number {
    return this.defers ? Number.POSITIVE_INFINITY : this.#parts.applier.flushAt;
  }
}
