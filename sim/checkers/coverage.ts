import { Faults } from "../faults/faults.ts";
import { ROLLBACK_EVENTS } from "../faults/rollbacks.ts";
import { mustOccurWithGrayFaults } from "../gray/simulate-gray.ts";
import { mustOccurInGroups } from "../groups/simulate-group.ts";
import { mustOccurWithObjects } from "../objects/simulate-object.ts";
import { mustOccurWithQuota } from "../space/simulate-space.ts";
import { mustOccurWithExpiry } from "../workloads/expiry/simulate-expiry.ts";
import { mustOccurWithLocks } from "../workloads/locks/coverage.ts";
import type { HistoryFigures } from "../workloads/store/figures.ts";
import { isEvidence } from "../workloads/store/figures.ts";

/** A run of at least this many seeds must have all events of `mustOccur`. */
const seedsForCoverage = 100;

/**
 * The minimum fraction of a run's client histories that must pass `isEvidence`, so that the linearizability check is
 * meaningful.
 */
const shareOfEvidence = 0.6;

/**
 * Events that must occur in a run of many seeds. If an event never occurs, the run has not tested it.
 *
 * @internal
 */
export const mustOccur: readonly string[] = [
  ...Object.keys(Faults.kinds).map((name) => `fault: ${name}`),
  "clusters of 1",
  "clusters of 3",
  "clusters of 5",
  "late first starts",
  "never started",
  "founding: early",
  "founding: early, contested",
  "founding: after a timeout",
  "founding: after a timeout, contested",
  "commands applied at the first level",
  "lost disks, while founding",
  "lost disks, later",
  "full disks",
  ...mustOccurWithQuota,
  "steps of shortening a log",
  "snapshots taken in",
  "snapshots taken in by learners",
  "fault: during a change of members",
  "fault: reset connections",
  "members: joined as a voter",
  "members: joined as a learner",
  "members: replaced the leader",
  "members: replaced a follower",
  "members: replaced a dead node",
  "members: replaced a lost disk",
  "members: replaced a lost disk, at its address",
  "members: reused an id, at its address",
  "members: reused an id, at a new address",
  "members: reused an id, for a voter",
  "members: corrected the address of another node",
  "members: corrected the address of no node",
  "members: moved",
  "members: got a vote far away",
  "members: removed the leader",
  "members: removed a voter",
  "members: removed a learner",
  "members: told of their removal",
  "lost requests",
  "lost replies",
  "duplicates",
  "repeated after a break",
  "crashes after a request",
  "reordered",
  "pipelined calls with entries",
  "pipelined calls with forwarded commands",
  "pipelined calls with forwarded reads",
  "broken pipelines",
  "peers lost",
  "late wakes",
  "machines of low priority",
  "clusters that may fall silent",
  "clusters that gather commands",
  "clusters with a small backlog",
  "writes that waited before they were accepted",
  "clusters whose compaction rests",
  "clusters with spare followers",
  "lulls",
  "silences",
  "silent clusters",
  "evictions",
  "quiet nodes cut off",
  "clusters of objects",
  "objects: resumed terms",
  "objects: evicted while quiet",
  "objects: evicted while awake",
  "objects: all evicted at once",
  "objects: replaced instances",
  "objects: calls of replaced instances",
  "objects: commits of replaced instances",
  "objects: gave up",
  "objects: alarms",
  "objects: clock steps forward",
  "objects: clock steps back",
  "objects: caught up by an alarm",
  "objects: rested as a minority",
  ...ROLLBACK_EVENTS,
  ...mustOccurInGroups,
  ...mustOccurWithObjects,
  "crashes with unsynced writes",
  "failed nodes",
  "elections",
  "leaders",
  "transfers",
  "truncations",
  "stepped down: higher-term",
  "stepped down: no-quorum",
  "stepped down: storage-stalled",
  "commands ok",
  "commands none",
  "commands unknown",
  "reads ok",
  "reads none",
  "reads unknown",
  "text command",
  "text command of unknown outcome",
  "atomic batch done",
  "atomic batch rolled back",
  "independent batch done",
  "independent batch done in part",
  "batch of unknown outcome",
  "put by index done",
  "put by index refused",
  "delete by index done",
  "delete by index refused",
  "recursive delete",
  "read of a key",
  "recurse read",
  "stale read of a key, behind",
  "stale recurse read, behind",
  "blocking read of a key, changed",
  "blocking read of a key, unchanged",
  "blocking recurse read, changed",
  "blocking recurse read, unchanged",
  ...mustOccurWithLocks,
  ...mustOccurWithExpiry,
  ...mustOccurWithGrayFaults,
];

interface Coverage {
  readonly failed: boolean;
  readonly text: string;
}

/** Checks that a run covered all the events that it must test. `histories` has one element for each seed. */
export function checkCoverage(
  counts: ReadonlyMap<string, number>,
  histories: readonly HistoryFigures[],
): Coverage {
  const fewCount = histories.filter(isEvidence).length < shareOfEvidence * histories.length;
  const gaps = fewCount ? [`fewer than ${shareOfEvidence * 100}% of the histories count`] : [];
  return coverageOf(mustOccur, counts, histories.length, gaps);
}

/** Like `checkCoverage`, for a run with `--objects`. */
export function checkObjectCoverage(counts: ReadonlyMap<string, number>, seeds: number): Coverage {
  return coverageOf(mustOccurWithObjects, counts, seeds, []);
}

function coverageOf(
  required: readonly string[],
  counts: ReadonlyMap<string, number>,
  seeds: number,
  otherGaps: readonly string[],
): Coverage {
  if (seeds < seedsForCoverage) {
    const text = `coverage: not checked, it needs ${seedsForCoverage} seeds and this run had ${seeds}`;
    return { failed: false, text };
  }
  const absent = required.filter((what) => (counts.get(what) ?? 0) === 0);
  const gaps = [...(absent.length > 0 ? [`never occurred: ${absent.join("; ")}`] : []), ...otherGaps];
  if (gaps.length > 0)
    return { failed: true, text: gaps.map((gap) => `coverage: FAILED, ${gap}`).join("\n") };
  return { failed: false, text: `coverage: passed, all ${required.length} required events occurred` };
}
