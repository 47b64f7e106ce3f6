import { durationText } from "../../text/duration-text.ts";

/**
 * If the log's newest timestamp is ahead of the wall clock by more than this, some clock is or was wrong. NTP keeps clocks
 * much closer.
 */
const TOLERATED_MS = 10_000;
/**
 * The rate at which log timestamps advance while they are ahead of the wall clock. At half speed, a lead of 1 s is gone
 * after 2 s.
 */
const RATE_WHILE_AHEAD = 0.5;
/**
 * While log timestamps are far ahead of the wall clock, they advance only with the node's running time. A node cannot
 * measure how long it was down or evicted, so each restart counts as this much time.
 */
const START_MS = 1000;

/**
 * Computes the timestamps of a leader's entries: the wall clock time, unless the log's time is ahead of it. The log's time
 * never decreases. It must not stop either, because call expiry and handlers depend on it. So while the log's time is ahead,
 * it is slewed: it runs more slowly than the monotonic clock.
 */
export class LogClock {
  /**
   * The time to use while the log's timestamps are ahead of the wall clock: the newest timestamp, advanced at reduced speed.
   * The wall clock's value is never copied into it, so a wrong clock on this node has no lasting effect.
   */
  #slewed: number;
  #readAt: number;

  /** `logTime` is the newest entry's timestamp. `now` is monotonic time. */
  constructor(logTime: number, wallTime: number, now: number) {
    this.#slewed = logTime - wallTime > TOLERATED_MS ? logTime + START_MS : logTime;
    this.#readAt = now;
  }

  /** The time for a new entry. */
  read(logTime: number, wallTime: number, now: number): number {
    const elapsedMs = now - this.#readAt;
    this.#readAt = now;
    const isAhead = this.#slewed > wallTime;
    this.#slewed = isAhead ? Math.max(logTime, this.#slewed + RATE_WHILE_AHEAD * elapsedMs) : logTime;
    return Math.max(wallTime, Math.floor(this.#slewed));
  }
}

/** Returns a warning for the operator if the log's newest timestamp is far ahead of this node's clock, otherwise null. */
export function clockWarning(logTime: number, wallTime: number): string | null {
  const aheadMs = logTime - wallTime;
  if (aheadMs <= TOLERATED_MS) return null;
  return (
    `the log's time is ${durationText(aheadMs)} ahead of this node's clock: either this clock is behind, or a leader's clock was ahead. ` +
    "Commands are timestamped with the log's time, which advances at half speed until the leader's clock catches up"
  );
}
