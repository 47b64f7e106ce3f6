import type { GroupHost } from "./host.ts";

/** A timer may fire this much later than it was set for. */
const TIMER_SLACK_MS = 500;

/**
 * The monotonic clock of one request. A Worker has only the time of day, which may step in both directions. So this clock
 * adds up the request's waits, and checks the length of each against its timer.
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
