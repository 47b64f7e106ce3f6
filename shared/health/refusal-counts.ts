import type { MetricFamily } from "../replica/observe/metrics.ts";

/**
 * These codes are exported from the start, with 0: Prometheus misses the first increase of a counter that did not exist
 * before.
 */
const ALWAYS_SHOWN = [
  "forbidden",
  "internal",
  "no-leader",
  "overloaded",
  "storage-full",
  "timeout",
  "unauthorized",
  "other",
];
/** Limits the number of labels, because a program's own routes may use any number of error codes. */
const MAX_CODES = 100;
const CODE = /^[a-z][a-z0-9-]{0,39}$/;

/** Counts refused requests by the code of their error. */
export class RefusalCounts {
  readonly #counts = new Map(ALWAYS_SHOWN.map((code) => [code, 0]));

  add(code: string): void {
    const counts = this.#counts;
    const label = counts.has(code) || (counts.size < MAX_CODES && CODE.test(code)) ? code : "other";
    counts.set(label, (counts.get(label) ?? 0) + 1);
  }

  family(): MetricFamily {
    return {
      name: "refused_requests_total",
      help: "Requests that returned an error, by error code.",
      type: "counter",
      samples: [...this.#counts].map(([code, value]) => ({ labels: { code }, value })),
    };
  }
}
