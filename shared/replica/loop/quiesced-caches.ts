import type { LogIndex } from "../../raft/types.ts";
import type { Uses } from "../node-context.ts";

type QuiescedCachesContext = Uses<"applier" | "options" | "raft" | "schedule" | "tail">;

/** On a quiesced node, the caches are kept for this long between drops, so that consecutive stale reads can reuse them. */
const KEPT_FOR_READS_MS = 150;

/**
 * Drops the caches of a quiesced node that shares its memory with other nodes (`dropsCachesWhenQuiesced`). A stale read
 * refills the caches without waking the node, so they are dropped again afterwards. After a single read that happens at
 * once, because the platform bills the time in which a timer is pending. Only reads in quick succession delay the drop with
 * a timer.
 */
export class QuiescedCaches {
  /** When the caches are to be dropped. Infinity: no drop is postponed. */
  deadline = Number.POSITIVE_INFINITY;
  readonly #context: QuiescedCachesContext;
  readonly #peers: { dropCaches(): void };
  #droppedAt = Number.NEGATIVE_INFINITY;
  #isRead = false;

  constructor(context: QuiescedCachesContext, peers: { dropCaches(): void }) {
    this.#context = context;
    this.#peers = peers;
  }

  /**
   * Drops the caches if the node is quiesced and a drop is due. Call it in each loop turn. The entries up to
   * `needed` must be applied and durable.
   */
  poll(now: number, needed: LogIndex): void {
    const { raft, options, tail, applier } = this.#context;
    if (!options.dropsCachesWhenQuiesced) return;
    const dueAt = this.#droppedAt + KEPT_FOR_READS_MS;
    const waits = raft.quiet && this.#isRead && now < dueAt;
    this.deadline = waits ? dueAt : Number.POSITIVE_INFINITY;
    if (waits) return;
    if (this.#isRead) this.#droppedAt = now;
    this.#isRead = false;
    if (!raft.quiet) return;
    tail.evictAll(needed);
    applier.dedup.calls.dropStored();
    this.#peers.dropCaches();
    if (applier.applied <= needed) options.stateMachine.dropCaches?.(this.#onRead);
  }

  readonly #onRead = (): void => {
    if (this.#isRead || !this.#context.raft.quiet) return;
    this.#isRead = true;
    this.#context.schedule();
  };
}
