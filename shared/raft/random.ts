/** The first state for `draw`. xorshift32 never leaves zero, so zero is replaced. */
export function seedRandom(seed: number): number {
  const state = seed >>> 0;
  return state === 0 ? 0x9e3779b9 : state;
}

/**
 * Generates a random number with xorshift32 (Marsaglia 2003). Takes a 32-bit state, and returns the next state and a value
 * that is uniform in [0, 1). The state is part of the Raft state, which keeps a Raft instance deterministic.
 */
export function draw(state: number): { value: number; state: number } {
  let next = state;
  next ^= next << 13;
  next ^= next >>> 17;
  next ^= next << 5;
  next >>>= 0;
  return { value: next / 0x1_0000_0000, state: next };
}
