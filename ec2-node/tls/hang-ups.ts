const LEAST_COUNT = 3;
const LEAST_SPAN_MS = 3000;
/** A longer pause ends a series. */
const LONGEST_PAUSE_MS = 15_000;

/**
 * Handshakes that their callers ended without an alert. A node does that when it refuses the certificate, and also when a
 * busy machine answers too late. Only the first goes on.
 */
export class HangUps {
  #count = 0;
  #firstAt = 0;
  #lastAt = 0;

  /** Counts one more, and says whether the series is long enough to be reported. */
  persist(): boolean {
    const now = performance.now();
    if (now - this.#lastAt > LONGEST_PAUSE_MS) this.forget();
    if (this.#count++ === 0) this.#firstAt = now;
    this.#lastAt = now;
    return this.#count >= LEAST_COUNT && now - this.#firstAt >= LEAST_SPAN_MS;
  }

  /** A node has completed its handshake. */
  forget(): void {
    this.#count = 0;
  }
}
