import type { Clock, Timer } from "../../shared/replica/ports.ts";

/** The platform's clock and timer. */
export interface PlatformTime {
  /** Returns `Date.now()`, which may jump forward or back. On Cloudflare it does not advance while code runs. */
  now(): number;
  /** Runs `task` after at least `delayMs`. Returns a function that cancels the task. */
  after(delayMs: number, task: () => void): () => void;
}

const TICK_MS = 100;
/** If a tick's timer appears to fire later than this, the wall clock is assumed to have jumped, and the tick counts as on time. */
const MAX_LATENESS_MS = 50;

/**
 * A monotonic clock for a Durable Object. Cloudflare has none: `performance.now()` jumps whenever `Date.now()` does.
 *
 * While the node's timer is set, this clock counts timeouts of a fixed length, called ticks. The wall clock only measures
 * the progress within a tick, so a jump has little effect.
 *
 * Otherwise ticking would keep an idle Durable Object in memory, so the clock follows the wall clock's forward moves. A jump
 * is harmless then, because no session TTL or lock-delay is running.
 */
export class DurableObjectClock implements Clock {
  /** The largest error of a measured duration. A jump of the wall clock can distort the duration's first and last tick. */
  readonly maxErrorMs: number = 2 * TICK_MS + MAX_LATENESS_MS;
  readonly #platform: PlatformTime;
  #lastWallTime: number;
  /** When the current tick began, or the last one was cancelled. */
  #base: number;
  /** How far the wall clock has moved forward since `#base`. */
  #progressMs = 0;
  #cancelTick: (() => void) | null = null;

  constructor(platform: PlatformTime) {
    this.#platform = platform;
    this.#lastWallTime = platform.now();
    this.#base = this.#lastWallTime;
  }

  now(): number {
    const progressMs = this.#readProgress();
    return this.#base + (this.#cancelTick === null ? progressMs : Math.min(progressMs, TICK_MS));
  }

  wallTime(): number {
    return this.#platform.now();
  }

  /** Wraps the node's timer, so that this clock counts ticks only while the timer is set to a finite deadline. */
  tickingWith(timer: Timer): Timer {
    return {
      set: (at, wake) => {
        if (at === Number.POSITIVE_INFINITY) this.#stopTicking();
        else if (this.#cancelTick === null) this.#beginTick(this.now());
        timer.set(at, wake);
      },
      clear: () => {
        this.#stopTicking();
        timer.clear();
      },
    };
  }

  #readProgress(): number {
    const time = this.#platform.now();
    this.#progressMs += Math.max(0, time - this.#lastWallTime);
    this.#lastWallTime = time;
    return this.#progressMs;
  }

  #beginTick(base: number): void {
    this.#base = base;
    this.#progressMs = 0;
    this.#cancelTick = this.#platform.after(TICK_MS, () => {
      const lateMs = Math.max(0, this.#readProgress() - TICK_MS);
      this.#beginTick(base + TICK_MS + (lateMs <= MAX_LATENESS_MS ? lateMs : 0));
    });
  }

  #stopTicking(): void {
    if (this.#cancelTick === null) return;
    this.#base = this.now();
    this.#progressMs = 0;
    this.#cancelTick();
    this.#cancelTick = null;
  }
}
