/** Takes all steps of a generator at once, and returns its result. */
export function runSteps<Result>(steps: Generator<void, Result>): Result {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** The same, with a turn for others after each step. */
export async function runYielding<Result>(
  steps: Generator<void, Result>,
  others: (() => Promise<void> | undefined) | undefined,
): Promise<Result> {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
    const turn = others?.();
    if (turn !== undefined) await turn;
  }
}
