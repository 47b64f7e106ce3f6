import type { LogIndex } from "../../raft/types.ts";
import type { RaftReader } from "../core.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { Outbox, Replies } from "../neighbors.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Turns } from "../turns.ts";

interface QuiescedCachesParts {
  readonly applier: Applier;
  readonly options: ReplicaOptions;
  readonly outbox: Outbox;
  readonly raft: RaftReader;
  readonly replies: Replies;
  readonly tail: LogTail;
  readonly turns: Turns;
}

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
  readonly #parts: QuiescedCachesParts;
  #droppedAt = Number.NEGATIVE_INFINITY;
  #wasRefilled = false;

  constructor(parts: QuiescedCachesParts) {
    this.#parts = parts;
  }

  /**
   * Drops the caches if the node is quiesced and a drop is due. Call it in each loop turn. The entries up to
   * `evictable` must be applied and durable.
   */
  poll(now: number, evictable: LogIndex): void {
    const { raft, options, tail, applier } = this.#parts;
    const dueAt = this.#droppedAt + KEPT_FOR_READS_MS;
    const isPostponed = raft.quiet && this.#wasRefilled && now < dueAt;
    this.deadline = isPostponed ? dueAt : Number.POSITIVE_INFINITY;
    if (isPostponed) return;
    if (this.#wasRefilled) this.#droppedAt = now;
    this.#wasRefilled = false;
    if (!raft.quiet) return;
    tail.evictAll(evictable);
    applier.dedup.calls.dropStored();
    this.#parts.replies.dropCaches();
    this.#parts.outbox.dropCaches();
    if (applier.applied <= evictable) options.stateMachine.dropCaches?.(this.#onRead);
  }

  readonly #onRead = (): void => {
    if (this.#wasRefilled || !this.#parts.raft.quiet) return;
    this.#wasRefilled = true;
    this.#parts.turns.schedule();
  };
}
