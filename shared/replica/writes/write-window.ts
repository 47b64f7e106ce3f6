import type { WriteQueueLimits } from "../defaults.ts";

/** A write may take this much longer than it would alone. Small writes and reads wait about as long behind it. */
const QUEUE_MS = 200;
/**
 * A write may also take this many times as long as it would alone, because a slow disk or a distant majority needs a full
 * pipeline, and because a node that other requests keep busy serves everyone in proportion to what they have in flight.
 */
const PIPELINE_DEPTH = 2;
/** The window grows to at most this multiple of what was really in flight, because one quick write proves little. */
const MAX_GROWTH = 4;
/** After this time without writes, a large window is forgotten: the next load may cost far more than the last. */
const FORGET_AFTER_MS = 1000;

/** A write waits for about this many turns of the node's loop: to be appended, confirmed by a disk and a peer, and applied. */
const TURNS_PER_WRITE = 4;
/** Every other request counts as much as the largest small write. */
const REQUEST_COST = 32;
/** Writes above this cost count with its square. They are far from small ones, which gain much from a short queue of them. */
const NEARLY_SMALL_COST = 2 * REQUEST_COST;
/** Even a tenth of a core changes a key in less time. The rest of a longer flight was spent on work that is not counted. */
const MAX_MS_PER_COST = 0.5;

export interface LoadSample {
  readonly now: number;
  /** See `Clock.busyMs`. */
  readonly busyMs: number;
  /** The entries and reads that the node has served. */
  readonly requests: number;
  /** The longest that a turn of the node's loop has waited for the event loop, since the previous sample. */
  readonly turnWaitMs: number;
}

export interface WriteInFlight extends LoadSample {
  readonly cost: number;
  /** The cost and the number of all writes that were in flight with this one when it began. */
  readonly totalCost: number;
  readonly count: number;
}

/**
 * Decides how many large writes a node has in flight. Like a delay-based congestion window, it follows the time that those
 * writes take, whichever CPU, disk or link is the bottleneck. Estimated costs only compare the writes with each other, and
 * with other requests, and bound the first flight.
 *
 * It shrinks only for the time that the large writes add. The time that a lone write would take too is spent waiting for
 * disks, for peers and for the CPU time of other requests, and a smaller window would save nobody any of it.
 */
export class WriteWindow {
  /** How long the last write took. */
  latencyMs = 0;
  readonly #limits: WriteQueueLimits;
  /** The window: the total cost that may be in flight. */
  #size: number;
  /** The total cost and the number of the writes in flight. */
  #cost = 0;
  #count = 0;
  /** How long a write waited for anything but large writes, when there was last no queue. */
  #aloneMs = 0;
  /** The longest wait of a turn since `since`, and in the flight before. */
  #turnWait = { since: 0, longestMs: 0, previousMs: 0 };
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

  begin(cost: number, sample: LoadSample): WriteInFlight {
    const { now, turnWaitMs } = sample;
    if (this.#count === 0 && now > this.#endedAt + FORGET_AFTER_MS) {
      this.#size = Math.min(this.#size, this.#limits.firstWindow);
      this.#turnWait = { since: now, longestMs: 0, previousMs: 0 };
    } else this.#turnWait.longestMs = Math.max(this.#turnWait.longestMs, turnWaitMs);
    this.#cost += cost;
    this.#count++;
    return { ...sample, cost, totalCost: this.#cost, count: this.#count };
  }

  /** A failed write would have taken at least as long as it did, so it can only shrink the window. */
  end(write: WriteInFlight, sample: LoadSample, hasSucceeded: boolean): void {
    const latencyMs = sample.now - write.now;
    const ownShare = this.#shareOfWork(write, sample);
    if (hasSucceeded) {
      this.latencyMs = latencyMs;
      this.#aloneMs = this.#measureAlone(write, latencyMs, sample.busyMs - write.busyMs, ownShare);
    }
    this.#cost -= write.cost;
    this.#count--;
    this.#endedAt = sample.now;
    // The wait for other requests shows in every flight. Their CPU time would overstate it: reads also fill the time in which
    // large writes queue for a disk.
    const othersMs = (1 - ownShare) * Math.min(latencyMs, TURNS_PER_WRITE * this.#turnWaitMs(write, sample));
    const allowedMs = QUEUE_MS + PIPELINE_DEPTH * Math.max(this.#aloneMs, othersMs);
    // Latency is about proportional to the cost in flight, so `factor * write.totalCost` would have taken `allowedMs`.
    const factor = Math.min(MAX_GROWTH, allowedMs / latencyMs);
    if (factor < 1) this.#size = Math.min(this.#size, factor * write.totalCost);
    else if (hasSucceeded)
      this.#size = Math.min(this.#limits.maxWindow, Math.max(this.#size, factor * write.totalCost));
  }

  /**
   * Only a write of the smallest flight has met no queue. So if the disks or links become slower, the window shrinks once,
   * measures them again, and grows back.
   */
  #measureAlone(write: WriteInFlight, latencyMs: number, busyMs: number, ownShare: number): number {
    const { minWrites } = this.#limits;
    if (write.count > minWrites) return Math.min(this.#aloneMs, latencyMs);
    const atMostMs = Math.max(0, latencyMs - ownShare * busyMs);
    if (this.#count <= minWrites) return atMostMs;
    // The write led a burst, whose other writes it may have waited for.
    return Math.min(atMostMs, Math.max(this.#aloneMs, latencyMs - busyMs));
  }

  /** Estimates the share of large writes in the node's work while `write` was in flight. */
  #shareOfWork(write: WriteInFlight, { now, requests }: LoadSample): number {
    const cost = Math.max(write.totalCost, this.#cost);
    const count = Math.max(write.count, this.#count);
    const own = cost * Math.max(1, cost / count / NEARLY_SMALL_COST);
    const others = REQUEST_COST * Math.max(0, requests - write.requests - count);
    return Math.min(own / (own + others), (MAX_MS_PER_COST * cost) / Math.max(1, now - write.now));
  }

  /** Returns the longest wait of a turn while `write` was in flight, or in the flight before. */
  #turnWaitMs(write: WriteInFlight, { now, turnWaitMs }: LoadSample): number {
    const wait = this.#turnWait;
    wait.longestMs = Math.max(wait.longestMs, turnWaitMs);
    if (write.now >= wait.since) this.#turnWait = { since: now, longestMs: 0, previousMs: wait.longestMs };
    return Math.max(wait.longestMs, wait.previousMs);
  }
}
