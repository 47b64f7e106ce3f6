import { DurationHistogram } from "./duration-histogram.ts";
import type { MetricFamily } from "./metrics.ts";

const KEPT = 128;

/** Records how long writes take to become durable: recent writes individually, and all writes in a histogram. */
export class SyncTimes {
  readonly #times = new Float64Array(KEPT);
  readonly #histogram = new DurationHistogram();
  #count = 0;

  add(ms: number): void {
    this.#times[this.#count++ % KEPT] = ms;
    this.#histogram.add(ms);
  }

  histogram(): MetricFamily {
    return this.#histogram.family("sync_duration_seconds", "Time taken to make a group of writes durable.");
  }

  summary(): { readonly median: number; readonly longest: number } | null {
    if (this.#count === 0) return null;
    const sorted = this.#times.slice(0, this.#count).sort();
    return { median: sorted[sorted.length >> 1]!, longest: sorted.at(-1)! };
  }
}
