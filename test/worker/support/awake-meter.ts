import { AsyncLocalStorage } from "node:async_hooks";

/**
 * Measures the time for which the platform bills a Durable Object: while it handles an event, and while it has a pending
 * timer, which prevents hibernation. (A pending RPC has a timer for its deadline.) An alarm does not keep a Durable Object
 * in memory, and an idle Durable Object costs nothing, even before its eviction: see "Compute billing" in
 * developers.cloudflare.com/durable-objects/platform/pricing. All Durable Objects here share one isolate and its
 * `setTimeout`, so a timer's owner is taken from the async context in which it was set.
 */

const lives = new AsyncLocalStorage<Life>();

/** One instance of a Durable Object, from its construction until its eviction or crash. */
class Life {
  readonly #timers = new Map<number, () => void>();
  readonly #meter: AwakeMeter;
  #isOver = false;

  constructor(meter: AwakeMeter) {
    this.#meter = meter;
  }

  /** Whether the running code was started by this instance. */
  get isCurrent(): boolean {
    return lives.getStore() === this;
  }

  /** Runs an event. The instance counts as awake until the result of `work` settles. */
  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    const release = this.#hold();
    try {
      return await lives.run(this, work);
    } finally {
      release();
    }
  }

  setTimeout(task: () => void, ms: number | undefined): number {
    const release = this.#hold();
    const timer = plain.setTimeout(() => {
      this.#timers.delete(timer);
      try {
        task();
      } finally {
        // Release only after the task and its microtasks: they often set the next timer, and the instance stays awake in between.
        plain.setTimeout(release, 0);
      }
    }, ms);
    this.#timers.set(timer, release);
    return timer;
  }

  clearTimeout(timer: number): void {
    this.#timers.get(timer)?.();
    this.#timers.delete(timer);
  }

  /** Marks the instance as gone, together with its pending timers and events. */
  end(): void {
    this.#isOver = true;
  }

  #hold(): () => void {
    this.#meter.hold();
    return () => {
      if (!this.#isOver) this.#meter.release();
    };
  }
}

/** Measures how long one Durable Object is awake, over all its instances. */
export class AwakeMeter {
  #life: Life | null = null;
  #holds = 0;
  #since = 0;
  #totalMs = 0;

  /** Starts measuring a new instance, and ends the previous instance. */
  begin(): Life {
    this.#life?.end();
    if (this.isAwake) this.#totalMs += Date.now() - this.#since;
    this.#holds = 0;
    this.#life = new Life(this);
    return this.#life;
  }

  get isAwake(): boolean {
    return this.#holds > 0;
  }

  /** The total awake time so far. */
  get awakeMs(): number {
    return this.#totalMs + (this.isAwake ? Date.now() - this.#since : 0);
  }

  hold(): void {
    if (this.#holds++ === 0) this.#since = Date.now();
  }

  release(): void {
    if (--this.#holds === 0) this.#totalMs += Date.now() - this.#since;
  }
}

const plain = { setTimeout: globalThis.setTimeout, clearTimeout: globalThis.clearTimeout };

globalThis.setTimeout = ((task: (...args: unknown[]) => void, ms?: number, ...args: unknown[]) => {
  const life = lives.getStore();
  return life === undefined ? plain.setTimeout(task, ms, ...args) : life.setTimeout(() => task(...args), ms);
}) as typeof setTimeout;

globalThis.clearTimeout = (timer: number | null) => {
  if (timer !== null) lives.getStore()?.clearTimeout(timer);
  plain.clearTimeout(timer);
};
