/**
 * This much of each stretch is blamed on the disk, as a share of an election timeout. It is the usual time between two
 * heartbeats. A healthy sync spans only a few stretches.
 */
const BLAMED_SHARE = 1 / 5;
/** Apart from the longest stretch, busy time does not postpone a stall beyond this many election timeouts. */
const MAX_TIMEOUTS = 5;

/**
 * Measures how much of a write's duration is not the disk's fault, because the event loop was too busy to notice its end.
 *
 * A *stretch* is the event loop's busy time between two turns. Only the part of a stretch beyond `BLAMED_SHARE` is excused,
 * so a load of many short turns cannot hide a disk that hangs.
 */
export class ExcusedTime {
  readonly #busyMs: () => number;
  readonly #blamedPerStretchMs: number;
  readonly #maxMs: number;
  readonly #stallMs: () => number;
  /** The busy time at the start of the current stretch. */
  #stretchStartMs = 0;
  /** The longest of this write's finished stretches, and the sum of their excused parts. */
  #longestMs = 0;
  #excusedMs = 0;

  /** See `Clock.busyMs` and `SlowDisk.stallMs`. */
  constructor(busyMs: () => number, stallMs: () => number, electionTimeoutMs: number) {
    this.#busyMs = busyMs;
    this.#blamedPerStretchMs = BLAMED_SHARE * electionTimeoutMs;
    this.#maxMs = MAX_TIMEOUTS * electionTimeoutMs;
    this.#stallMs = stallMs;
  }

  /** Call it when a write begins. */
  reset(): void {
    this.#stretchStartMs = this.#busyMs();
    this.#longestMs = 0;
    this.#excusedMs = 0;
  }

  /** Call it at the start of each turn of the node's loop, while the write is in flight. */
  turnBegins(): void {
    const busyMs = this.#busyMs();
    const stretchMs = busyMs - this.#stretchStartMs;
    this.#excusedMs += Math.max(0, stretchMs - this.#blamedPerStretchMs);
    this.#longestMs = Math.max(this.#longestMs, stretchMs);
    this.#stretchStartMs = busyMs;
  }

  /** The excused time so far, including that of the current stretch. */
  get ms(): number {
    const stretchMs = this.#busyMs() - this.#stretchStartMs;
    const excusedMs = this.#excusedMs + Math.max(0, stretchMs - this.#blamedPerStretchMs);
    const longestMs = Math.max(this.#longestMs, stretchMs);
    if (excusedMs <= longestMs) return excusedMs;
    // A write stalls after `stallMs + excusedMs`. To keep that within `maxMs + longestMs`, at most
    // `longestMs + maxMs - stallMs` is excused. The longest stretch may always be.
    return Math.min(excusedMs, longestMs + Math.max(0, this.#maxMs - this.#stallMs()));
  }
}
