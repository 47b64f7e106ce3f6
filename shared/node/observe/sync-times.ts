import type { Observation } from "./observation.ts";

const KEPT = 128;

/** How long the newest writes took until they were durable. */
export class SyncTimes {
  readonly #times = new Float64Array(KEPT);
  #count = 0;

  add(ms: number): void {
    this.#times[this.#count++ % KEPT] = ms;
  }

  summary(): Observation["syncMs"] {
    if (this.#count === 0) return null;
    const sorted = this.#times.slice(0, this.#count).sort();
    return { median: sorted[sorted.length >> 1]!, longest: sorted.at(-1)! };
  }
}
