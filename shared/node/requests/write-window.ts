import type { WriteQueueLimits } from "../defaults.ts";

/** A write may take this much longer than it would alone. Small writes and reads wait about as long behind it. */
const QUEUE_MS = 200;
/** A write may also take this many times its idle time, because a slow disk or a distant majority needs a full pipeline. */
const PIPELINE_DEPTH = 2;
/** The window grows to at most this multiple of what was really in flight, because one quick write proves little. */
const MAX_GROWTH = 4;
/** After this time without writes, a large window is forgotten: the next load may cost far more than the last. */
const FORGET_AFTER_MS = 1000;

/** A moment, by the node's clock and by its busy time (`Clock.busyMs`). */
export interface Moment {
  readonly now: number;
  readonly busyMs: number;
}

export interface WriteInFlight extends Moment {
  readonly cost: number;
  /** The cost and the number of all writes that were in flight with this one when it began. */
  readonly totalCost: number;
  readonly count: number;
}

/**
 * Decides how many large writes a node has in flight. Like a delay-based congestion window, it follows the time that those
 * writes take, whichever CPU, disk or link is the bottleneck. Estimated costs only compare the writes with each other, and
 * bound the first flight.
 */
export class WriteWindow {
  /** How long the last write took. */
  latencyMs = 0;
  readonly #limits: WriteQueueLimits;
  #size: number;
  #cost = 0;
  #count = 0;
  /** The time that a write spends waiting for disks and peers if there is no queue. */
  #idleMs = 0;
  #endedAt = Number.NEGATIVE_INFINITY;

  constructor(limits: WriteQueueLimits) {
    this.#limits = limits;
    this.#size = limits.firstWindow;
  }

  get count(): number {
    return this.#count;
  }

  get isOpen(): boolean {
    return this.#count < this.#limits.minWrites || this.#cost < this.#size;
  }

  begin(cost: number, { now, busyMs }: Moment): WriteInFlight {
    if (this.#count === 0 && now > this.#endedAt + FORGET_AFTER_MS)
      this.#size = Math.min(this.#size, this.#limits.firstWindow);
    this.#cost += cost;
    this.#count++;
    return { cost, totalCost: this.#cost, count: this.#count, now, busyMs };
  }

  /** A failed write would have taken at least as long as it did, so it can only shrink the window. */
  end(write: WriteInFlight, { now, busyMs }: Moment, hasSucceeded: boolean): void {
    this.#cost -= write.cost;
    this.#count--;
    this.#endedAt = now;
    const latencyMs = now - write.now;
    if (hasSucceeded) {
      this.latencyMs = latencyMs;
      // Only a write of the smallest flight has met no queue. So if the disks or links become slower, the window shrinks once,
      // measures them again, and grows back.
      this.#idleMs =
        write.count <= this.#limits.minWrites
          ? Math.max(0, latencyMs - (busyMs - write.busyMs))
          : Math.min(this.#idleMs, latencyMs);
    }
    const factor = Math.min(MAX_GROWTH, (QUEUE_MS + PIPELINE_DEPTH * this.#idleMs) / latencyMs);
    if (factor < 1) this.#size = Math.min(this.#size, factor * write.totalCost);
    else if (hasSucceeded)
      this.#size = Math.min(this.#limits.maxWindow, Math.max(this.#size, factor * write.totalCost));
  }
}
