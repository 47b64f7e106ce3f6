import { setTimeout as sleep } from "node:timers/promises";

/** The default timeout for waiting. It is generous, because the machine may be busy and these tests do not measure speed. */
export const LIMIT_MS = 60_000;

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
  for (let pauseMs = 10; ; pauseMs = Math.min(pauseMs * 1.5, 100)) {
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
    await sleep(pauseMs);
  }
}
