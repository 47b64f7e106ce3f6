import type { EntryStep } from "../../replica/observe/events.ts";

/** Entries seen since the last summary, by what happened to them. */
export interface EntryCounts extends Readonly<Record<EntryStep, number>> {
  /** The length of the counting period. */
  readonly elapsedMs: number;
}

/** More entries than this within a second are counted instead of shown: no person reads that fast. */
const READABLE_ENTRIES_PER_SECOND = 20;

const SECOND_MS = 1000;

/**
 * Rate-limits the log lines about entries. After a second with more than `READABLE_ENTRIES_PER_SECOND` entries, entries are
 * only counted, until a second passes within the limit. The caller supplies the time.
 */
export class EntryRate {
  /** The times of the last entries that were shown, per step; at most `READABLE_ENTRIES_PER_SECOND` each. */
  #shown = emptyTimes();
  /** The current counting period; null while entries are shown individually. */
  #counting: { since: number; counts: Record<EntryStep, number> } | null = null;

  /** Returns true if this entry gets its own log line, and otherwise counts it. Take a summary that is due first. */
  admit(step: EntryStep, now: number): boolean {
    if (this.#counting === null) {
      const shown = this.#shown[step];
      if (shown.length < READABLE_ENTRIES_PER_SECOND || shown[0]! <= now - SECOND_MS) {
        shown.push(now);
        if (shown.length > READABLE_ENTRIES_PER_SECOND) shown.shift();
        return true;
      }
      this.#counting = { since: now, counts: zero() };
    }
    this.#counting.counts[step]++;
    return false;
  }

  /**
   * Counts several entries at once. Returns false, without counting, while entries are logged individually. Take a summary
   * that is due first.
   */
  count(step: EntryStep, count: number): boolean {
    if (this.#counting === null) return false;
    this.#counting.counts[step] += count;
    return true;
  }

  /** Whether the counting period has lasted a second. */
  isSummaryDue(now: number): boolean {
    return this.#counting !== null && now - this.#counting.since >= SECOND_MS;
  }

  /** Ends the counting period. Returns its counts, or null if nothing was counted. */
  takeSummary(now: number): EntryCounts | null {
    if (this.#counting === null) return null;
    const { since, counts } = this.#counting;
    const elapsedMs = now - since;
    const most = Math.max(...Object.values(counts));
    if (most > READABLE_ENTRIES_PER_SECOND) {
      this.#counting = { since: now, counts: zero() };
    } else {
      this.#counting = null;
      this.#shown = emptyTimes();
    }
    return most === 0 ? null : { ...counts, elapsedMs };
  }
}

function zero(): Record<EntryStep, number> {
  return { appended: 0, committed: 0, applied: 0 };
}

function emptyTimes(): Record<EntryStep, number[]> {
  return { appended: [], committed: [], applied: [] };
}
