/** Runs a generator to its end without yielding, and returns its result. */
export function runSteps<Result>(steps: Generator<void, Result>): Result {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** Like `runSteps`, but awaits `others` after each step, to yield to the event loop. */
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
