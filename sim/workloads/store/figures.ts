import { objectsOf } from "./objects.ts";
import type { ReadCall, StoreCall, WriteCall } from "./operation.ts";
import { isAnsweredRead, isWrite } from "./operation.ts";

/** Statistics that show how thoroughly a history tests linearizability. */
export interface HistoryFigures {
  /** Operations that were answered, or may have been executed. */
  readonly operations: number;
  readonly unknown: number;
  /**
   * The fraction of operations that are concurrent with another operation on the same keys. Only these operations need a
   * search for their order. Watches and stale reads are not counted.
   */
  readonly overlapping: number;
  /** How often there was a new leader while clients sent operations. */
  readonly leaderChanges: number;
}

const minOperations = 500;

/**
 * Whether a history is a meaningful test. It must be long enough, include a leader change, and have enough concurrent
 * operations.
 */
export function isEvidence({ operations, leaderChanges, overlapping }: HistoryFigures): boolean {
  return operations >= minOperations && leaderChanges >= 1 && overlapping >= 0.2;
}

export function figuresOf(calls: readonly StoreCall[], leaderChanges: number): HistoryFigures {
  const linearizable = calls.filter(({ operation }) => {
    return operation.type === "write" || operation.mode.type === "linearizable";
  });
  const objects = objectsOf(linearizable);
  const overlapping = objects.reduce((sum, object) => sum + countOverlapping(object.calls), 0);
  return {
    operations: calls.length,
    unknown: calls.filter(({ answer }) => answer === null).length,
    overlapping: linearizable.length === 0 ? 0 : overlapping / linearizable.length,
    leaderChanges,
  };
}

type Interval = Pick<StoreCall, "invokedAt" | "endedAt">;

export function countOverlapping(intervals: readonly Interval[]): number {
  const overlapping = new Set<Interval>();
  let open: Interval[] = [];
  for (const interval of [...intervals].sort((a, b) => a.invokedAt - b.invokedAt)) {
    open = open.filter(({ endedAt }) => endedAt > interval.invokedAt);
    for (const other of open) overlapping.add(other);
    if (open.length > 0) overlapping.add(interval);
    open.push(interval);
  }
  return overlapping.size;
}

export function describeFigures({ operations, unknown, overlapping, leaderChanges }: HistoryFigures): string {
  return `${operations} operations, ${leaderChanges} leader changes, ${unknown} unknown outcomes, ${Math.round(100 * overlapping)}% overlapping`;
}

/** Returns the names of the coverage counters to increment for these operations and their outcomes. */
export function kindsOf(calls: readonly StoreCall[]): string[] {
  const reads = calls.filter(isAnsweredRead);
  return calls.flatMap((call) => {
    if (isWrite(call)) return kindsOfWrite(call);
    return isAnsweredRead(call) ? kindsOfRead(call, reads) : [];
  });
}

function kindsOfWrite({ operation, answer }: WriteCall): string[] {
  const { form, atomic, steps } = operation;
  if (answer === null) return [`${form === "text" ? "text command" : "batch"} of unknown outcome`];
  if (form === "text") return ["text command"];
  const { results } = answer;
  const kinds = steps.flatMap((step, at) => {
    if (step.type === "delete-under") return results[at]?.changed ? ["recursive delete"] : [];
    if (step.on === null) return [];
    return [`${step.type} by index ${results[at]?.ok ? "done" : "refused"}`];
  });
  const refused = results.filter(({ ok }) => !ok).length;
  const name = atomic ? "atomic batch" : "independent batch";
  return [...kinds, `${name} ${refused === 0 ? "done" : atomic ? "rolled back" : "done in part"}`];
}

function kindsOfRead({ operation, answer, invokedAt }: ReadCall, reads: readonly ReadCall[]): string[] {
  const { target, mode } = operation;
  const what = "prefix" in target ? "recurse read" : "read of a key";
  switch (mode.type) {
    case "linearizable":
      return [what];
    case "local": {
      const isNewer = (other: ReadCall) => (other.answer.index ?? 0) > (answer.index ?? 0);
      const isBehind = reads.some((other) => other.endedAt < invokedAt && isNewer(other));
      return [`stale ${what}, ${isBehind ? "behind" : "up to date"}`];
    }
    case "blocking": {
      const changed = answer.items.some(({ modifyIndex }) => (modifyIndex ?? 0) > mode.after);
      return [`blocking ${what}, ${changed ? "changed" : "unchanged"}`];
    }
  }
}
