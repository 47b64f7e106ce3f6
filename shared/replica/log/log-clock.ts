import { durationText } from "../../text/duration-text.ts";
import type { Clock } from "../ports.ts";
import type { LogTail } from "./log-tail.ts";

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
   * The timestamp for all entries of this turn, which the loop sets at its start. Reading the clock for each entry could make
   * timestamps decrease along the log.
   */
  entryTime = 0;
  /** The wall clock at the last `now`, so at most a turn old. It spares the path of every write a reading of the clock. */
  lastWallTime = 0;
  readonly #clock: Clock;
  readonly #tail: Pick<LogTail, "lastTime">;
  /**
   * The time to use while the log's timestamps are ahead of the wall clock: the newest timestamp, advanced at reduced speed.
   * The wall clock's value is never copied into it, so a wrong clock on this node has no lasting effect.
   */
  #slewed: number;
  #readAt: number;

  constructor(clock: Clock, tail: Pick<LogTail, "lastTime">) {
    const { lastTime } = tail;
    this.#clock = clock;
    this.#tail = tail;
    this.#slewed = lastTime - clock.wallTime() > TOLERATED_MS ? lastTime + START_MS : lastTime;
    this.#readAt = clock.now();
  }

  /** The time that a new entry would get at this node. */
  now(): number {
    const wallTime = this.#clock.wallTime();
    const now = this.#clock.now();
    const { lastTime } = this.#tail;
    const elapsedMs = now - this.#readAt;
    this.lastWallTime = wallTime;
    this.#readAt = now;
    const isAhead = this.#slewed > wallTime;
    this.#slewed = isAhead ? Math.max(lastTime, this.#slewed + RATE_WHILE_AHEAD * elapsedMs) : lastTime;
    return Math.max(wallTime, Math.floor(this.#slewed));
  }

  /** A warning for the operator if the log's newest timestamp is far ahead of this node's clock, otherwise null. */
  get warning(): string | null {
    const aheadMs = this.#tail.lastTime - this.#clock.wallTime();
    if (aheadMs <= TOLERATED_MS) return null;
    return (
      `the log's time is ${durationText(aheadMs)} ahead of this node's clock: either this clock is behind, or a leader's clock was ahead. ` +
      "Commands are timestamped with the log's time, which advances at half speed until the leader's clock catches up"
    );
  }
}
