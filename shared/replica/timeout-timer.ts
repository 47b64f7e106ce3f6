import type { Clock, Timer } from "./ports.ts";

/** The longest delay that `setTimeout` supports. With a longer delay it fires after 1 ms. */
const MAX_DELAY_MS = 2 ** 31 - 1;

function afterTimeout(task: () => void, ms: number): () => void {
  const timeout = setTimeout(task, ms);
  return () => clearTimeout(timeout);
}

/**
 * Implements `Timer` with `setTimeout`. A deadline of Infinity never fires. A deadline in the past is scheduled with `soon`,
 * which runs a task after pending input is read, and returns a function that cancels the task. `later` replaces `setTimeout`.
 */
export class TimeoutTimer implements Timer {
  readonly #clock: Clock;
  readonly #soon: (task: () => void) => () => void;
  readonly #later: typeof afterTimeout;
  #wake: () => void = () => {};
  #at = Number.POSITIVE_INFINITY;
  /** The deadline for which the host's timer is armed; Infinity if it is not armed. */
  #armedFor = Number.POSITIVE_INFINITY;
  #cancel: () => void = () => {};

  constructor(
    clock: Clock,
    soon: (task: () => void) => () => void,
    later: typeof afterTimeout = afterTimeout,
  ) {
    this.#clock = clock;
    this.#soon = soon;
    this.#later = later;
  }

  set(at: number, wake: () => void): void {
    // Without a deadline, cancel the timer: even an idle timer could keep the host awake.
    if (at === Number.POSITIVE_INFINITY) this.clear();
    this.#wake = wake;
    this.#at = at;
    // Keep a timer that is armed for an earlier time: it re-arms itself when it fires. That is cheaper than re-arming now,
    // because every message from the leader postpones a follower's deadline.
    if (this.#armedFor <= at) return;
    this.#cancel();
    this.#arm();
  }

  #arm(): void {
    const at = this.#at;
    this.#armedFor = at;
    if (at === Number.POSITIVE_INFINITY) return;
    const delay = at - this.#clock.now();
    // `!(delay > 0)` is also true for NaN, unlike `delay <= 0`. So a NaN deadline fires at once, and the bug gets noticed.
    if (!(delay > 0)) {
      this.#cancel = this.#soon(() => this.#fire());
      return;
    }
    this.#cancel = this.#later(() => this.#fire(), Math.min(Math.ceil(delay), MAX_DELAY_MS));
  }

  #fire(): void {
    this.#armedFor = Number.POSITIVE_INFINITY;
    // Timers count whole milliseconds and may fire a fraction early: then the deadline is armed again.
    if (this.#at > this.#clock.now()) {
      this.#arm();
      return;
    }
    this.#at = Number.POSITIVE_INFINITY;
    this.#wake();
  }

  clear(): void {
    this.#cancel();
    this.#cancel = () => {};
    this.#at = Number.POSITIVE_INFINITY;
    this.#armedFor = Number.POSITIVE_INFINITY;
  }
}
