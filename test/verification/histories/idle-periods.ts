/** Times in which no client of a history sends anything. */
export class Lulls {
  readonly #calls = new Set<Promise<unknown>>();
  #lull: Promise<void> | null = null;

  /** Makes a client's call, after the lull if there is one. */
  async outside<Result>(makeCall: () => Promise<Result>): Promise<Result> {
    while (this.#lull !== null) await this.#lull;
    const call = makeCall();
    this.#calls.add(call);
    return await call.finally(() => this.#calls.delete(call));
  }

  /** Runs `work` when all calls have ended, and holds back new ones until it is done. Lulls must not overlap. */
  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#lull = promise;
    try {
      await Promise.allSettled(this.#calls);
      return await work();
    } finally {
      this.#lull = null;
      resolve();
    }
  }
}
