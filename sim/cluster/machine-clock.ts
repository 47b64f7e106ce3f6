import type { Clock } from "../../shared/node/ports.ts";
import { DurableObjectClock } from "../../worker/platform/clock.ts";
import type { Scheduler } from "./scheduler.ts";

/** The wall-clock time at which every simulation begins: 1 January 2026. */
const EPOCH_MS = 1_767_225_600_000;

interface ClockFault {
  /** Local milliseconds per true millisecond: above 1 the clock is fast. */
  readonly rate: number;
  /** How far the time of day is off. */
  readonly offsetMs: number;
}

/** A machine's clock: it may be fast or slow, and its time of day may jump. */
export class MachineClock {
  readonly #scheduler: Scheduler;
  readonly #rate: number;
  #offsetMs: number;
  #latestBeforeStep = 0;
  /** Called after each jump of the wall clock. */
  onStep: () => void = () => {};

  constructor(scheduler: Scheduler, { rate, offsetMs }: ClockFault) {
    this.#scheduler = scheduler;
    this.#rate = rate;
    this.#offsetMs = offsetMs;
  }

  /** Makes the wall clock jump forward or back, as an NTP daemon does when the clock is far off. */
  stepWallTime(byMs: number): void {
    this.#latestBeforeStep = this.latestWallTime;
    this.#offsetMs += byMs;
    this.onStep();
  }

  /** The highest wall time that this clock has ever shown. */
  get latestWallTime(): number {
    return Math.max(this.#latestBeforeStep, this.wallTime());
  }

  trueMs(localMs: number): number {
    return localMs / this.#rate;
  }

  /** The clock of a process that starts now. Like `performance.now()`, its `now()` begins at 0. */
  ofProcess(): Clock {
    const startedAt = this.#scheduler.now;
    return {
      now: () => (this.#scheduler.now - startedAt) * this.#rate,
      wallTime: () => this.wallTime(),
    };
  }

  /**
   * Creates the clock of a Durable Object instance, which has only `Date.now()` and `setTimeout`. The delay of `later` is in
   * the scheduler's time.
   */
  ofDurableObject(later: (delayMs: number, task: () => void) => void): DurableObjectClock {
    return new DurableObjectClock({
      now: () => this.wallTime(),
      after: (delayMs, task) => {
        let isCancelled = false;
        later(this.trueMs(delayMs), () => isCancelled || task());
        return () => {
          isCancelled = true;
        };
      },
    });
  }

  wallTime(): number {
    return Math.floor(EPOCH_MS + this.#offsetMs + this.#scheduler.now * this.#rate);
  }
}
