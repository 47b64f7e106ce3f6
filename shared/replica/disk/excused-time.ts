/**
 * One stretch of busy time counts for at most this share of an election timeout, which is the usual time between two
 * heartbeats. A healthy sync spans only a few stretches.
 */
const COUNTED_SHARE = 1 / 5;
/** Apart from the longest stretch, busy time does not postpone a stall beyond this many election timeouts. */
const MAX_TIMEOUTS = 5;

/**
 * Measures how much of a write's duration is not the disk's fault, because the event loop was too busy to notice its end.
 *
 * Short stretches between two turns count in full, and long ones only in part. So load cannot hide a disk that hangs.
 */
export class ExcusedTime {
  readonly #busyMs: () => number;
  readonly #countedMs: number;
  readonly #maxMs: number;
  readonly #stallMs: () => number;
  /** The busy time at the start of the write, or at the last turn since. */
  #lastMs = 0;
  #longestMs = 0;
  #excusedMs = 0;

  /** See `Clock.busyMs` and `SlowDisk.stallMs`. */
  constructor(busyMs: () => number, stallMs: () => number, electionTimeoutMs: number) {
    this.#busyMs = busyMs;
    this.#countedMs = COUNTED_SHARE * electionTimeoutMs;
    this.#maxMs = MAX_TIMEOUTS * electionTimeoutMs;
    this.#stallMs = stallMs;
  }

  /** Call it when a write begins. */
  reset(): void {
    this.#lastMs = this.#busyMs();
    this.#longestMs = 0;
    this.#excusedMs = 0;
  }

  /** Call it at the start of each turn of the node's loop, while the write is in flight. */
  turnBegins(): void {
    const busyMs = this.#busyMs();
    this.#excusedMs += Math.max(0, busyMs - this.#lastMs - this.#countedMs);
    this.#longestMs = Math.max(this.#longestMs, busyMs - this.#lastMs);
    this.#lastMs = busyMs;
  }

  get ms(): number {
    const stretchMs = this.#busyMs() - this.#lastMs;
    const excusedMs = this.#excusedMs + Math.max(0, stretchMs - this.#countedMs);
    const longestMs = Math.max(this.#longestMs, stretchMs);
    if (excusedMs <= longestMs) return excusedMs;
    return Math.min(excusedMs, longestMs + Math.max(0, this.#maxMs - this.#stallMs()));
  }
}
