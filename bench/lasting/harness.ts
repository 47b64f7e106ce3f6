import type { Cluster } from "../../test/support/process/cluster.ts";
import type { TestNode } from "../../test/support/process/test-node.ts";
import { whole } from "../figures.ts";
import type { Goal } from "../results.ts";

/** Three nodes with their default settings, on either host. */
export interface BenchHarness {
  readonly cluster: Cluster<TestNode>;
  /** What all nodes have printed. */
  readonly lines: readonly string[];
  /** Where clients write. */
  port(): Promise<number>;
  /** Has the first release write so many entries, where the host has a quicker way than a request for each. */
  executeMany?(count: number): Promise<void>;
  /** The size of each node's files, without recordings. */
  storedBytes(): number[];
  /** Runs `work`. Resolves with the memory of each process or isolate, in bytes. */
  memoryAfter(work: () => Promise<unknown>): Promise<number[]>;
  /** kill -9 of all nodes. */
  kill(): Promise<void>;
  /** Starts today's program on the data that is there. */
  start(): Promise<void>;
  /** Starts a fourth node, which joins. */
  add(): Promise<TestNode>;
  /** The host's own goals, after a scenario. */
  limits(): AsyncIterable<Goal> | Iterable<Goal>;
}

export function atMost(name: string, figure: number, limit: number, unit: string): Goal {
  const isWhole = Number.isInteger(figure) || figure >= 100;
  const measured = `${isWhole ? whole(figure) : figure.toPrecision(3)} ${unit}`.trim();
  return { name, measured, wanted: `at most ${limit} ${unit}`.trim(), met: figure <= limit };
}

/** A figure without a goal. */
export function noted(name: string, measured: string): Goal {
  return { name, measured, wanted: "", met: true };
}
