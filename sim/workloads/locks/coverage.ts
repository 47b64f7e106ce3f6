import { VERBS } from "../../../shared/store/commands/transaction.ts";
import type { SimulationReport } from "../../simulate.ts";
import type { HistoryFigures } from "../store/figures.ts";
import { countOverlapping } from "../store/figures.ts";

/** General simulator events that must also occur in the runs that use locks. */
const MET = [
  "fault: clock step",
  "fault: pause",
  "fault: pause behind a partition",
  "fault: crash of all",
  "stepped down: higher-term",
  "evictions",
  "steps of shortening a log",
  "snapshots taken in",
  "members: told of their removal",
];

/** The lock events that must occur in a run of many seeds. sim/checkers/coverage.ts checks them. */
export const mustOccurWithLocks: readonly string[] = [
  ...MET.map((what) => `locks: runs with ${what}`),
  "locks: acquired",
  "locks: acquired after a lock-delay",
  "locks: acquired again by the holder",
  "locks: refused, already held",
  "locks: refused, invalid session",
  "locks: refused, lock delay",
  "locks: holders paused beyond their TTL",
  "locks: leaders paused beyond a TTL",
  "locks: keys deleted with their session",
  "locks: keys released with their session",
  "locks: renewals acknowledged",
  "locks: renewals too late",
  "locks: sessions abandoned",
  "locks: sessions destroyed",
  "locks: sessions expired",
  "locks: tokens accepted",
  "locks: tokens refused",
  ...["create", "renew", "transaction"].map((type) => `locks: unknown outcome of ${type}`),
  ...["read-only", "writing"].flatMap((kind) => [
    `transactions: ${kind}, done`,
    `transactions: ${kind}, refused`,
  ]),
  ...VERBS.map((verb) => `transactions: ${verb} done`),
];

/** Returns the names of the coverage counters to increment for a run with locks. */
export function kindsOfLockRun({ counts }: SimulationReport): string[] {
  return [
    "locks: runs",
    ...MET.filter((what) => counts.get(what) > 0).map((what) => `locks: runs with ${what}`),
  ];
}

/**
 * Returns the statistics of a lock run's history. Any two concurrent operations count as overlapping, because sessions and
 * transactions connect all keys.
 */
export function figuresOfLockRun({ history, leaderChanges }: SimulationReport): HistoryFigures {
  const calls = history.filter(({ outcome }) => outcome.type !== "none");
  return {
    operations: calls.length,
    unknown: calls.filter(({ outcome }) => outcome.type === "unknown").length,
    overlapping: countOverlapping(calls) / Math.max(1, calls.length),
    leaderChanges,
  };
}
