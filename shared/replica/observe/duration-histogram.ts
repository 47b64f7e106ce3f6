import type { MetricFamily } from "./metrics.ts";

const BUCKETS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000];

/** A Prometheus histogram that takes milliseconds and reports seconds. */
export class DurationHistogram {
  readonly #buckets = BUCKETS_MS.map((upToMs) => ({ upToMs, count: 0 }));
  #count = 0;
  #sumMs = 0;

  add(ms: number): void {
    this.#count++;
    this.#sumMs += ms;
    for (const bucket of this.#buckets) if (ms <= bucket.upToMs) bucket.count++;
  }

  family(name: string, help: string): MetricFamily {
    const bucket = (le: string, value: number) => ({ suffix: "_bucket", labels: { le }, value }) as const;
    return {
      name,
      help,
      type: "histogram",
      samples: [
        ...this.#buckets.map(({ upToMs, count }) => bucket(String(upToMs / 1000), count)),
        bucket("+Inf", this.#count),
        { suffix: "_sum", value: this.#sumMs / 1000 },
        { suffix: "_count", value: this.#count },
      ],
    };
  }
}
