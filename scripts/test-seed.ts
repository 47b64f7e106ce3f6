/**
 * The largest TEST_SEED. It leaves room, because the simulator counts upwards from this seed and accepts seeds only up to
 * 2^31-1.
 */
const MAX_SEED = 2_000_000_000;

/** Returns the seed for all randomised tests: TEST_SEED, or 1 by default. Throws if TEST_SEED is invalid. */
export function testSeed(): number {
  const text = process.env.TEST_SEED;
  if (text === undefined || text === "") return 1;
  if (/^\d+$/.test(text.trim()) && Number(text) <= MAX_SEED) return Number(text);
  throw new Error(`TEST_SEED takes a whole number from 0 to ${MAX_SEED}, not ${JSON.stringify(text)}`);
}
