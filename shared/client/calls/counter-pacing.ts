/** By the cluster's clock, the first `GAP_MS` of each period are left to clients that have not written the key in that gap. */
const PERIOD_MS = 2_000;
/** Long enough for a read and a write of a client in another region. */
const GAP_MS = 250;
/** A client observes the gaps once it has written a key for this long without such a pause. Short bursts are never delayed. */
const STREAK_MS = 1_000;
/** The longest backoff after a conflict. With a long one, a client that keeps losing would fall further behind. */
const MAX_BACKOFF_MS = 50;

/** Returns the pause after `conflicts` consecutive conflicts. Shortly before a gap, it makes the next read arrive in that gap. */
export function pauseAfter(conflicts: number, attemptMs: number, logTime: number): number {
  const backoffMs = Math.random() * Math.min(MAX_BACKOFF_MS, conflicts * attemptMs);
  // An attempt is two round trips. The read takes half of one to arrive, and the estimate of the clock lags by as much.
  const untilGapMs = PERIOD_MS - ((logTime + attemptMs / 3) % PERIOD_MS);
  return conflicts > 1 && untilGapMs < backoffMs + attemptMs ? untilGapMs : backoffMs;
}

/** A client's recent writes of one key. Times are monotonic. */
interface Streak {
  readonly since: number;
  readonly at: number;
  readonly index: number;
  /** When another client was last seen to have written the key. */
  readonly rivalAt: number;
  /** When the log last had another entry between two writes of the key. It may have been a rival's failed write. */
  readonly othersAt: number;
  /** When the next attempt may begin. */
  readonly nextAt: number;
}

/**
 * Keeps a client that increments a key continuously from starving others. The winner of a race hears of it first, and so tends
 * to win the next one. It therefore steps back for about one attempt while it sees writes of others. A more distant client
 * may never get such a write through, so all busy clients also leave the same gaps, unless the log shows no other writes at all.
 */
export class Pacing {
  /** Ordered by `at`. */
  readonly #streaks = new Map<string, Streak>();

  /** How long the next attempt on `key` must wait. */
  waitMs(key: string): number {
    return (this.#streaks.get(key)?.nextAt ?? 0) - performance.now();
  }

  /** Records a write at `index` that replaced the one at `replaced`, and whose attempt took `attemptMs`. */
  record(key: string, replaced: number, index: number, attemptMs: number, logTime: number): void {
    const at = performance.now();
    for (const [name, streak] of this.#streaks) {
      if (at - streak.at < PERIOD_MS) break;
      this.#streaks.delete(name);
    }
    const last = this.#streaks.get(key);
    const since = last && at - attemptMs - Math.max(last.at, last.nextAt) < GAP_MS ? last.since : at;
    const rivalAt = last && replaced > last.index ? at : (last?.rivalAt ?? Number.NEGATIVE_INFINITY);
    const othersAt =
      index > replaced + 1 || rivalAt === at ? at : (last?.othersAt ?? Number.NEGATIVE_INFINITY);
    const stepBackMs = at - rivalAt < PERIOD_MS ? Math.min(GAP_MS, 2 * attemptMs * Math.random()) : 0;
    const observesGaps = at - since > STREAK_MS && at - othersAt < STREAK_MS;
    const gapMs = observesGaps ? GAP_MS - (logTime % PERIOD_MS) : 0;
    this.#streaks.delete(key);
    this.#streaks.set(key, { since, at, index, rivalAt, othersAt, nextAt: at + Math.max(stepBackMs, gapMs) });
  }
}
