/**
 * One stretch of busy time counts for at most this share of an election timeout, which is the usual time between two
 * heartbeats. A healthy sync spans only a few stretches.
 */
const COUNTED_SHARE = 1 / 5;
/** Of all stretches but the longest, at least this share counts. */
const MIN_SHARE = 1 / 4;

/**
 * Measures how much of a write's duration is not the disk's fault, because the event loop was too busy to notice its end.
 *
 * Short stretches between two turns count in full, and long ones only in part. So load does not hide a disk that hangs: it
 * looks stalled after at most four election timeouts and two turns.
 */
export class ExcusedTime {
  readonly #busyMs: () => number;
  readonly #countedMs: number;
  /** The busy time at the start of the write, and at its last turn. */
  #firstMs = 0;
  #lastMs = 0;
  #longestMs = 0;
  #excusedMs = 0;

  /** For `busyMs`, see `Clock.busyMs`. */
  constructor(busyMs: () => number, electionTimeoutMs: number) {
    this.#busyMs = busyMs;
    this.#countedMs = COUNTED_SHARE * electionTimeoutMs;
  }

  /** Call it when a write begins. */
  reset(): void {
    this.#firstMs = this.#busyMs();
    this.#lastMs = this.#firstMs;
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
    const busyMs = this.#busyMs();
    const stretchMs = busyMs - this.#lastMs;
    const totalMs = busyMs - this.#firstMs;
    return Math.min(
      this.#excusedMs + Math.max(0, stretchMs - this.#countedMs),
      totalMs - MIN_SHARE * (totalMs - Math.max(this.#longestMs, stretchMs)),
    );
  }
}
