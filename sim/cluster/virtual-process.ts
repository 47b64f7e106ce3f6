import type { Timer } from "../../shared/replica/ports.ts";
import type { Scheduler } from "./scheduler.ts";

/**
 * One life of a program in virtual time. Its tasks wait while it is paused, and are dropped once it has ended. The simulator,
 * the tests and the benchmarks build their hosts on it.
 */
export class VirtualProcess {
  /** Listeners that are called once when the process ends, for any reason. */
  readonly onEnd = new Set<() => void>();
  protected readonly scheduler: Scheduler;
  #isAlive = true;
  /** The tasks that are queued while the process is paused. Null while it runs. */
  #backlog: (() => void)[] | null = null;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  get isPaused(): boolean {
    return this.#backlog !== null;
  }

  /** Runs a task in the process. The task is queued if the process is paused, and dropped if it has ended. */
  deliver(run: () => void): void {
    if (!this.#isAlive) return;
    if (this.#backlog !== null) this.#backlog.push(() => this.deliver(run));
    else run();
  }

  later(delay: number, run: () => void): void {
    this.scheduler.after(delay, () => this.deliver(run));
  }

  /** Creates a node's timer. `dueAt` turns a deadline on the node's clock into the scheduler's time. */
  createTimer(dueAt: (deadline: number) => number = (deadline) => deadline): Timer {
    let current: { readonly time: number; wake: () => void } | null = null;
    const clear = (): void => {
      current = null;
    };
    const set = (deadline: number, wake: () => void): void => {
      if (deadline === Number.POSITIVE_INFINITY) {
        clear();
        return;
      }
      const time = dueAt(deadline);
      // A node sets its timer in every turn, mostly to the same deadline. That needs no further event.
      if (current?.time === time) {
        current.wake = wake;
        return;
      }
      const setting = { time, wake };
      current = setting;
      const fire = (): void => {
        if (current !== setting) return;
        clear();
        setting.wake();
      };
      this.scheduler.at(time, () => this.deliver(fire));
    };
    return { set, clear };
  }

  /** Simulates SIGSTOP. */
  pause(): void {
    this.#backlog ??= [];
  }

  /** Ends a pause. Returns the queued tasks, which the caller runs in the order that it wants to simulate. */
  unpause(): (() => void)[] {
    const backlog = this.#backlog ?? [];
    this.#backlog = null;
    return backlog;
  }

  end(): void {
    this.#isAlive = false;
    this.#backlog = null;
    for (const each of this.onEnd) each();
  }
}
