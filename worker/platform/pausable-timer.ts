import type { Timer } from "../../shared/replica/ports.ts";

/** A timer that keeps its deadline, but has no timeout pending while it is paused. */
export class PausableTimer implements Timer {
  readonly #timer: Timer;
  #at = Number.POSITIVE_INFINITY;
  #wake: () => void = () => {};
  #isPaused = false;

  constructor(timer: Timer) {
    this.#timer = timer;
  }

  set(at: number, wake: () => void): void {
    this.#at = at;
    this.#wake = wake;
    if (!this.#isPaused) this.#timer.set(at, this.#fire);
  }

  clear(): void {
    this.#at = Number.POSITIVE_INFINITY;
    this.#timer.clear();
  }

  pause(): void {
    this.#isPaused = true;
    this.#timer.clear();
  }

  /** Fires at once if the deadline has passed, because the next pause could come before a later turn, again and again. */
  resume(now: number): void {
    this.#isPaused = false;
    if (this.#at <= now) this.#fire();
    else this.#timer.set(this.#at, this.#fire);
  }

  readonly #fire = (): void => {
    this.clear();
    this.#wake();
  };
}
