const IS_WORKERD = "WebSocketPair" in globalThis;

/**
 * The default timeout for waiting. It is generous, because the machine may be busy and these tests do not measure speed. In
 * workerd a whole test has only a minute, and the wait must fail first to say what it waited for.
 */
export const LIMIT_MS = IS_WORKERD ? 20_000 : 60_000;

/** Tests in workerd act between two alarms or backoffs, so they poll more often. */
const MAX_PAUSE_MS = IS_WORKERD ? 20 : 100;

/** The options for vitest's `expect.poll`, whose default of one second is too short on a busy machine. */
export const POLLING = { timeout: 20_000, interval: 2 } as const;

/** Saved before a test can fake it. */
const realSetTimeout = setTimeout;

/**
 * Polls until the result is neither null, undefined nor false, and returns it. An error counts as "not yet". Throws
 * after `limitMs`, with `what` in the message and the last error as the cause.
 */
export async function until<T>(
  what: string,
  ask: () => T | Promise<T>,
  limitMs = LIMIT_MS,
): Promise<Exclude<T, null | undefined | false>> {
  const end = performance.now() + limitMs;
  let reason: unknown;
  for (let pauseMs = 10; ; pauseMs = Math.min(pauseMs * 1.5, MAX_PAUSE_MS)) {
    try {
      const answer = await ask();
      if (answer !== null && answer !== undefined && answer !== false) {
        return answer as Exclude<T, null | undefined | false>;
      }
      reason = undefined;
    } catch (error) {
      reason = error;
    }
    if (performance.now() > end) {
      throw new Error(
        `timed out after ${limitMs} ms: ${what}`,
        reason === undefined ? {} : { cause: reason },
      );
    }
    await new Promise((resolve) => realSetTimeout(resolve, pauseMs));
  }
}
