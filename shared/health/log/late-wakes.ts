const SUMMARY_EVERY_MS = 60_000;

interface LateWakeSummary {
  readonly count: number;
  readonly maxLateMs: number;
  readonly elapsedMs: number;
}

/**
 * Limits the warnings that the node's timer fired late to one log line a minute. Under a CPU limit, the timer is late
 * several times a second.
 */
export class LateWakes {
  #loggedAt = Number.NEGATIVE_INFINITY;
  #count = 0;
  #maxLateMs = 0;

  /** Whether this wake-up gets its own line. Otherwise it is counted for the next summary. */
  admit(lateMs: number, now: number): boolean {
    if (now - this.#loggedAt >= SUMMARY_EVERY_MS) {
      this.#loggedAt = now;
      return true;
    }
    this.#count++;
    this.#maxLateMs = Math.max(this.#maxLateMs, lateMs);
    return false;
  }

  isSummaryDue(now: number): boolean {
    return this.#count > 0 && now - this.#loggedAt >= SUMMARY_EVERY_MS;
  }

  /** Returns and resets the count of late wake-ups. Returns null if there were none. */
  takeSummary(now: number): LateWakeSummary | null {
    if (this.#count === 0) return null;
    const summary = {
      count: this.#count,
      maxLateMs: Math.round(this.#maxLateMs),
      elapsedMs: Math.round(now - this.#loggedAt),
    };
    this.#loggedAt = now;
    this.#count = 0;
    this.#maxLateMs = 0;
    return summary;
  }
}
