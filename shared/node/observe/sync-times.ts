import type { MetricFamily } from "./metrics.ts";
import type { Observation } from "./observation.ts";

const KEPT = 128;
const BUCKETS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000];

/** How long writes took until they were durable: the newest one by one, and all as a histogram. */
export class SyncTimes {
  readonly #times = new Float64Array(KEPT);
  readonly #buckets = BUCKETS_MS.map((upToMs) => ({ upToMs, count: 0 }));
  #count = 0;
  #sumMs = 0;

  add(ms: number): void {
    this.#times[this.#count++ % KEPT] = ms;
    this.#sumMs += ms;
    for (const bucket of this.#buckets) if (ms <= bucket.upToMs) bucket.count++;
  }

  histogram(): MetricFamily {
    const bucket = (le: string, value: number) => ({ suffix: "_bucket", labels: { le }, value }) as const;
    return {
      name: "sync_duration_seconds",
      help: "How long a group of writes took until it was durable.",
      type: "histogram",
      samples: [
        ...this.#buckets.map(({ upToMs, count }) => bucket(String(upToMs / 1000), count)),
        bucket("+Inf", this.#count),
        { suffix: "_sum", value: this.#sumMs / 1000 },
        { suffix: "_count", value: this.#count },
      ],
    };
  }

  summary(): Observation["syncMs"] {
    if (this.#count === 0) return null;
    const sorted = this.#times.slice(0, this.#count).sort();
    return { median: sorted[sorted.length >> 1]!, longest: sorted.at(-1)! };
  }
}
