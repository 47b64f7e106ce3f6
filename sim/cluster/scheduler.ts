interface Scheduled {
  readonly time: number;
  readonly run: () => void;
}

/**
 * Virtual time, in milliseconds from 0. Events happen one at a time, and all promises that an event resolves are settled
 * before the next one.
 */
export class Scheduler {
  now = 0;
  /** How many events have happened. */
  events = 0;
  /** Sorted so that the next event is the last element. */
  readonly #due: Scheduled[] = [];
  readonly #eventsPerTurn: number;

  /**
   * `eventsPerTurn` is the number of simulated events per iteration of Node's event loop. A value above 1 is faster, but
   * works only if the events wait for nothing but promises.
   */
  constructor(eventsPerTurn = 1) {
    this.#eventsPerTurn = eventsPerTurn;
  }

  /** Events at the same time happen in the order in which they were scheduled. */
  at(wanted: number, run: () => void): void {
    const time = Math.max(wanted, this.now);
    let low = 0;
    let high = this.#due.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#due[middle]!.time > time) low = middle + 1;
      else high = middle;
    }
    this.#due.splice(low, 0, { time, run });
  }

  after(delay: number, run: () => void): void {
    this.at(this.now + delay, run);
  }

  sleep(delay: number): Promise<void> {
    return new Promise((resolve) => this.after(delay, resolve));
  }

  /** Runs events until `isDone`. Resolves with false if `withinMs` has passed before that, or no event is left. */
  async runUntil(isDone: () => boolean, withinMs: number = Number.POSITIVE_INFINITY): Promise<boolean> {
    const end = this.now + withinMs;
    while (!isDone()) if (this.now > end || !(await this.step())) return false;
    return true;
  }

  /** Runs events until `work` has settled, and returns its result. Throws if that takes longer than `withinMs`. */
  async finish<Result>(work: Promise<Result>, withinMs: number = Number.POSITIVE_INFINITY): Promise<Result> {
    const end = this.now + withinMs;
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await new Promise((resolve) => setImmediate(resolve));
    await this.runUntil(() => isSettled, withinMs);
    if (this.now > end) throw new Error(`still pending after ${withinMs} ms`);
    if (!isSettled) throw new Error("the work waits, but nothing is scheduled");
    return await work;
  }

  /** Runs the next event. Resolves with false when there is none. */
  async step(): Promise<boolean> {
    const next = this.#due.pop();
    if (next === undefined) return false;
    this.now = next.time;
    this.events++;
    next.run();
    // Let all promises settle before the next event. `setImmediate` does that, but costs an iteration of the event loop. So
    // most events use a `nextTick` that is scheduled from a microtask: such a tick runs once the microtask queue is empty.
    if (this.events % this.#eventsPerTurn === 0) await new Promise((resolve) => setImmediate(resolve));
    else await new Promise((resolve) => Promise.resolve(resolve).then(process.nextTick));
    return true;
  }
}
