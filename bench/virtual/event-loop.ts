import { at, now } from "./time.ts";

/** An event loop whose tasks take virtual CPU time. They run one at a time, in order of arrival. */
export class VirtualEventLoop {
  /** See `Clock.busyMs`. */
  busyMs = 0;
  #freeAt = 0;

  /** Runs `task` once the earlier tasks and its own `cpuMs` have passed. */
  run(task: () => void, cpuMs = 0): void {
    this.#freeAt = Math.max(this.#freeAt, now()) + cpuMs;
    at(this.#freeAt, () => {
      this.busyMs += cpuMs;
      task();
    });
  }

  /** Resolves when a task of `cpuMs` would run. */
  turn(cpuMs = 0): Promise<void> {
    return new Promise((resolve) => this.run(resolve, cpuMs));
  }
}
