import type { GroupHost } from "./host.ts";

/** How late a timer may fire. If a wait appears to take longer than that, the wall clock is assumed to have jumped. */
const TIMER_SLACK_MS = 500;

/**
 * Measures the elapsed time of one request. A Cloudflare Worker has only a wall clock, which may jump in both directions. So
 * this class adds up the durations of the request's waits. It skips a duration that is negative or far exceeds the wait's
 * timeout, because the clock must then have jumped.
 */
export class Stopwatch {
  elapsedMs = 0;
  readonly #host: GroupHost;

  constructor(host: GroupHost) {
    this.#host = host;
  }

  /** Waits until `work` resolves, or `limitMs` have passed. */
  async wait(limitMs: number, work: Promise<unknown>): Promise<void> {
    const before = this.#host.wallTime();
    const isEarly = await this.#host.withTimeout(
      limitMs,
      work.then(() => true),
    );
    const measuredMs = isEarly ? this.#host.wallTime() - before : limitMs;
    const hasStepped = measuredMs < 0 || measuredMs > limitMs + TIMER_SLACK_MS;
    if (!hasStepped) this.elapsedMs += measuredMs;
  }
}
