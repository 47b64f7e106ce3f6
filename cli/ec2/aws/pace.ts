/** The clock for pauses and timeouts. Tests use a virtual clock. */
export interface Pace {
  /** Returns the time in milliseconds since an arbitrary origin. */
  now(): number;
  sleep(ms: number): Promise<void>;
}

interface Polling<T> {
  readonly withinMs: number;
  /** Whether a result ends the polling. By default, any result but undefined does. */
  readonly until?: (answer: T) => boolean;
  readonly firstMs?: number;
  readonly maxMs?: number;
}

/**
 * Calls `ask` until its result is accepted or the time is up, at least once. The pauses double from `firstMs` to `maxMs`.
 * Resolves with the last result.
 */
export async function poll<T>(pace: Pace, ask: () => Promise<T>, polling: Polling<T>): Promise<T> {
  const { withinMs, until = (answer) => answer !== undefined, firstMs = 500, maxMs = 5_000 } = polling;
  const deadline = pace.now() + withinMs;
  for (let pauseMs = firstMs; ; pauseMs = Math.min(pauseMs * 2, maxMs)) {
    const answer = await ask();
    const leftMs = deadline - pace.now();
    if (until(answer) || leftMs <= 0) return answer;
    await pace.sleep(Math.min(pauseMs, leftMs));
  }
}
