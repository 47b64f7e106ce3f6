import type { Clock } from "../../shared/replica/ports.ts";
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
  /** Each jump of the wall clock: its virtual time, and what the clock showed before and after it. */
  readonly #steps: { readonly at: number; readonly shown: readonly number[] }[] = [];
  #latestBeforeStep = 0;
  /** Called after each jump of the wall clock. */
  onStep: (byMs: number) => void = () => {};

  constructor(scheduler: Scheduler, { rate, offsetMs }: ClockFault) {
    this.#scheduler = scheduler;
    this.#rate = rate;
    this.#offsetMs = offsetMs;
  }

  /** Makes the wall clock jump forward or back, as an NTP daemon does when the clock is far off. */
  stepWallTime(byMs: number): void {
    this.#latestBeforeStep = this.latestWallTime;
    const before = this.wallTime();
    this.#offsetMs += byMs;
    this.#steps.push({ at: this.#scheduler.now, shown: [before, this.wallTime()] });
    this.onStep(byMs);
  }

  /** The highest wall time that this clock has ever shown. */
  get latestWallTime(): number {
    return Math.max(this.#latestBeforeStep, this.wallTime());
  }

  /** The lowest and the highest wall time that this clock has shown from the virtual time `since` until now. */
  shownSince(since: number): { readonly low: number; readonly high: number } {
    const steps = this.#steps.filter(({ at }) => at >= since);
    const [first = { at: this.#scheduler.now, shown: [this.wallTime()] }] = steps;
    const atStart = first.shown[0]! - Math.ceil((first.at - since) * this.#rate);
    const shown = [atStart, ...steps.flatMap((step) => step.shown), this.wallTime()];
    return { low: Math.min(...shown), high: Math.max(...shown) };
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
