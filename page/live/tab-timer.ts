const TICK_MS = 100;
/** If two timer ticks are further apart than this time, the browser tab counts as having been paused. */
const MIN_PAUSE_MS = 500;

/**
 * A timer that counts only the time in which this tab runs. A busy machine, a dialog or a closed laptop stops the tab. An
 * ordinary timeout would fire after that pause, before the browser delivers a response that has long arrived.
 */
export class TabTimer {
  #runMs = 0;
  #wasPaused = false;
  #tickAt = Date.now();
  #timeout: ReturnType<typeof setTimeout> | undefined;

  /** Starts the timer. The caller must always call `stop`, because the timer keeps ticking after `onDue`. */
  constructor(ms: number, onDue: () => void) {
    this.#schedule(ms, onDue);
  }

  stop(): { readonly runMs: number; readonly wasPaused: boolean } {
    clearTimeout(this.#timeout);
    this.#count(Math.min(TICK_MS, Math.max(0, Date.now() - this.#tickAt)));
    return { runMs: this.#runMs, wasPaused: this.#wasPaused };
  }

  #schedule(leftMs: number, onDue: () => void): void {
    const stepMs = leftMs > 0 ? Math.min(TICK_MS, leftMs) : TICK_MS;
    this.#timeout = setTimeout(() => {
      this.#count(stepMs);
      this.#schedule(leftMs - stepMs, onDue);
      if (leftMs === stepMs) onDue();
    }, stepMs);
  }

  #count(ms: number): void {
    this.#runMs += ms;
    this.#wasPaused ||= Date.now() - this.#tickAt > MIN_PAUSE_MS;
    this.#tickAt = Date.now();
  }
}
