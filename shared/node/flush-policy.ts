import type { NodeContext } from "./node-context.ts";

/**
 * Decides when applied changes are flushed. A node that becomes quiet stores what it has applied, because an evicted
 * Durable Object serves reads from storage alone.
 */
export class FlushPolicy {
  readonly #context: NodeContext;
  #wasQuiet = false;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Call it once in each turn. True in the turn in which the node becomes quiet. */
  becomesQuiet(now: number): boolean {
    const { raft, applier, hibernates } = this.#context;
    const wasQuiet = this.#wasQuiet;
    this.#wasQuiet = raft.quiet;
    // Only time awake counts towards a flush.
    if (wasQuiet && hibernates) applier.postponeFlush(now);
    return !wasQuiet && this.#wasQuiet;
  }

  /**
   * A quiet hibernating node stores its commit index in place of a flush, which is one row in place of many. On a full
   * disk it flushes all the same, because only that frees the space of deleted data.
   */
  get defers(): boolean {
    const { hibernates, raft, diskQuota } = this.#context;
    return hibernates && raft.quiet && !diskQuota.isFull;
  }

  /** Whether the commit index is yet to be stored in place of a flush. */
  get commitIsDue(): boolean {
    const { applier, log } = this.#context;
    return this.defers && applier.applied > log.committed;
  }

  /** A node may become quiet while a write is in flight. The state that this write lacks is then flushed at once. */
  isDue(now: number): boolean {
    const { raft, applier } = this.#context;
    return raft.quiet ? applier.isDirty && !this.defers : now >= applier.flushAt;
  }

  get deadline(): number {
    return this.defers ? Number.POSITIVE_INFINITY : this.#context.applier.flushAt;
  }
}
