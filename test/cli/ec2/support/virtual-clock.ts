interface Sleeper {
  readonly at: number;
  readonly wake: () => void;
  readonly kill: (reason: Error) => void;
}

/** The limit of virtual time. A task that sleeps past it is assumed to wait forever. */
const LATEST_MS = 48 * 3_600_000;

/**
 * Time that passes only while all tasks wait for it: as soon as nothing else is to be done, it jumps to the earliest
 * sleeper. Milliseconds since the epoch.
 */
export class VirtualClock {
  readonly #start: number;
  #now: number;
  #sleepers: Sleeper[] = [];
  #isPumping = false;
  #holds = 0;

  constructor(start = Date.parse("2026-11-20T12:00:00Z")) {
    this.#start = start;
    this.#now = start;
  }

  readonly now = (): number => this.#now;

  readonly sleep = (ms: number): Promise<void> => {
    const at = this.#now + Math.max(0, ms);
    if (!Number.isFinite(at)) throw new Error(`a sleep of ${ms} ms`);
    return new Promise((wake, kill) => {
      this.#sleepers.push({ at, wake, kill });
      this.#pump();
    });
  };

  /** No time passes until this work of another thread is done. */
  holdFor<T>(work: Promise<T>): Promise<T> {
    this.#holds++;
    return work.finally(() => {
      this.#holds--;
      this.#pump();
    });
  }

  /** Lets time pass while no task sleeps. */
  pass(ms: number): void {
    this.#now += ms;
  }

  /** Rejects all pending sleeps with `reason`, because the program was killed. */
  kill(reason: Error): void {
    for (const sleeper of this.#sleepers.splice(0)) sleeper.kill(reason);
  }

  #pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    // Advance time only after all ready promises have run, so that tasks that do not sleep continue first.
    setImmediate(() => {
      this.#isPumping = false;
      if (this.#holds > 0) return;
      const next = Math.min(...this.#sleepers.map(({ at }) => at));
      if (next === Number.POSITIVE_INFINITY) return;
      this.#now = Math.max(this.#now, next);
      const isOver = this.#now - this.#start > LATEST_MS;
      const due = this.#sleepers.filter(({ at }) => isOver || at <= this.#now);
      this.#sleepers = this.#sleepers.filter((sleeper) => !due.includes(sleeper));
      for (const { wake, kill } of due) isOver ? kill(new Error("two virtual days are over")) : wake();
      if (this.#sleepers.length > 0) this.#pump();
    });
  }
}
