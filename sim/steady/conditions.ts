import type { NetworkProfile } from "../cluster/network.ts";

/** The load on a fault-free cluster, and the behaviour of its machines and network. Times are in milliseconds. */
export interface Conditions {
  /** Clients' commands and linearizable reads a second, at all nodes together. */
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
  /** Each node pauses, as for a garbage collection. `meanGapMs`: the mean time between two pauses. */
  readonly pauses: { readonly meanGapMs: number; readonly lengthMs: readonly [low: number, high: number] };
  /** Nodes quiesce after this time without a request. 0 turns quiescence off. */
  readonly quiesceAfterMs: number;
  readonly syncMs: readonly [low: number, high: number];
  /** See `NodeOptions.busyCommands`. */
  readonly busyCommands?: number;
}

/** The value size and the number of keys are the same under all conditions. */
export const valueBytes = 100;
export const keys = 1000;
/** Clocks run faster or slower by at most this share. */
export const clockDrift = 0.01;

/** One data centre: delays are short, and nothing is lost. */
export const network: NetworkProfile = {
  minDelayMs: 0.1,
  maxDelayMs: 1,
  lossRate: 0,
  duplicateRate: 0,
  longDelayRate: 0.001,
  longDelayMs: 40,
};

export const idle: Conditions = {
  writesPerSecond: 0,
  readsPerSecond: 0,
  pauses: { meanGapMs: 10_000, lengthMs: [10, 300] },
  quiesceAfterMs: 0,
  syncMs: [0.5, 4],
};

/** The conditions of an idle cluster with quiescence turned on. */
export const silent: Conditions = { ...idle, quiesceAfterMs: 10_000 };

/** Returns conditions with this many operations per second, of which a fifth are reads. */
export function loaded(operationsPerSecond: number): Conditions {
  const readsPerSecond = operationsPerSecond / 5;
  return { ...idle, writesPerSecond: operationsPerSecond - readsPerSecond, readsPerSecond };
}

export function describeConditions(conditions: Conditions): string {
  const { writesPerSecond, readsPerSecond, quiesceAfterMs, pauses, syncMs } = conditions;
  const load =
    writesPerSecond + readsPerSecond === 0
      ? `idle${quiesceAfterMs > 0 ? `, silent after ${quiesceAfterMs / 1000} s` : ""}`
      : `${writesPerSecond} puts of ${valueBytes} bytes and ${readsPerSecond} linearizable reads a second at all nodes by turns`;
  const still = `each node stands still for ${pauses.lengthMs.join(" to ")} ms every ${pauses.meanGapMs / 1000} s`;
  return `${load}; syncs of ${syncMs.join(" to ")} ms; ${still}`;
}
