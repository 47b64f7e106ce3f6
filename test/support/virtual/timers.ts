export interface VirtualClock {
  now(): number;
  at(time: number, task: () => void): void;
}

/** Returns timer functions that follow `clock`. The timers of one millisecond share an event, which keeps thousands cheap. */
export function virtualTimers(clock: VirtualClock) {
  const due = new Map<number, Set<Timer>>();
  class Timer {
    readonly run: () => void;
    readonly #ms: number;
    #group: Set<Timer> | undefined;

    constructor(task: () => void, ms: number, repeats: boolean) {
      this.#ms = Math.max(1, ms);
      this.run = () => {
        if (repeats) this.refresh();
        task();
      };
      this.refresh();
    }

    refresh(): this {
      this.clear();
      const time = Math.ceil(clock.now() + this.#ms);
      this.#group = due.getOrInsertComputed(time, () => {
        clock.at(time, () => {
          for (const timer of due.get(time)!) timer.run();
          due.delete(time);
        });
        return new Set();
      });
      this.#group.add(this);
      return this;
    }

    clear(): void {
      this.#group?.delete(this);
    }

    unref(): this {
      return this;
    }
  }
  const clear = (timer: unknown): void => (timer as Timer | undefined)?.clear();
  return {
    setTimeout: (task: () => void, ms = 0): object => new Timer(task, ms, false),
    setInterval: (task: () => void, ms: number): object => new Timer(task, ms, true),
    clearTimeout: clear,
    clearInterval: clear,
  };
}
