/** A gauge, or a counter since the node started. `name` is the name in /metrics without the `raft_lite_` prefix. */
export interface Metric {
  readonly name: string;
  readonly help: string;
  readonly type: "counter" | "gauge";
  readonly value: number;
}

/** A metric with several samples: one for each set of labels, or the parts of a histogram. */
export interface MetricFamily extends Pick<Metric, "name" | "help"> {
  readonly type: Metric["type"] | "histogram";
  readonly samples: readonly {
    readonly suffix?: "_bucket" | "_sum" | "_count";
    readonly labels?: Readonly<Record<string, string>>;
    readonly value: number;
  }[];
}

export function gauge(name: string, help: string, value: number): Metric {
  return { name, help, type: "gauge", value };
}

export function counter(name: string, help: string, value: number): Metric {
  return { name, help, type: "counter", value };
}
