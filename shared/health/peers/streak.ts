// These periods are in minimum election timeouts.
/** A link counts as blocked when its streak of failed RPCs has lasted this long. */
export const BLOCKED_AFTER = 10;
/** A streak includes at most this much of the wait for its first failure, so one failure never blocks a link. */
const MAX_FIRST_WAIT = 6;

/**
 * Consecutive failures of one kind. Only a further failure lengthens a streak. Time alone does not, because a slow link may show
 * no progress for a minute. `subject` is what the failures have in common, such as a term.
 */
export class Streak<Subject> {
  readonly subject: Subject;
  readonly #since: number;
  #lastAt: number;

  /** `waitedMs`: how long the first failure took to show. */
  constructor(subject: Subject, now: number, waitedMs = 0, electionTimeoutMs = 0) {
    this.subject = subject;
    this.#since = now - Math.min(waitedMs, MAX_FIRST_WAIT * electionTimeoutMs);
    this.#lastAt = now;
  }

  extend(now: number): this {
    this.#lastAt = now;
    return this;
  }

  hasLasted(ms: number): boolean {
    return this.#lastAt - this.#since >= ms;
  }

  hasFailedWithin(ms: number, now: number): boolean {
    return now - this.#lastAt < ms;
  }
}
