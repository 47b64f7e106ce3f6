/**
 * Resolves with the result of `work`, or with undefined after `limitMs`. The timer is always cleared, because a pending
 * timer keeps a Durable Object awake, and that time is billed.
 */
export async function withTimeout<Result>(
  limitMs: number,
  work: Promise<Result>,
): Promise<Result | undefined> {
  const { promise: limit, resolve } = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => resolve(undefined), limitMs);
  try {
    return await Promise.race([work, limit]);
  } finally {
    clearTimeout(timer);
  }
}
