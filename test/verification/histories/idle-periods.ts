/** Times in which no client of a history sends anything. */
export class IdlePeriods {
  readonly #calls = new Set<Promise<unknown>>();
  #idle: Promise<void> | null = null;

  /** Makes a client's call, after the idle period if there is one. */
  async outside<Result>(makeCall: () => Promise<Result>): Promise<Result> {
    while (this.#idle !== null) await this.#idle;
    const call = makeCall();
    this.#calls.add(call);
    return await call.finally(() => this.#calls.delete(call));
  }

  /** Runs `work` when all calls have ended, and holds back new ones until it is done. Idle periods must not overlap. */
  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#idle = promise;
    try {
      await Promise.allSettled(this.#calls);
      return await work();
    } finally {
      this.#idle = null;
      resolve();
    }
  }
}
