import type { LogIndex } from "../../raft/types.ts";
import type { Uses } from "../context/node-context.ts";
import { runnerOf } from "../state-machine/hooks.ts";

export interface LoggedChange {
  readonly index: LogIndex;
  /** The entry's timestamp, or 0 if it is unknown. */
  readonly time: number;
}

/**
 * Returns the first entry after `index` that may change an object's state, committed or not, or null if there is none. A
 * compacted part of the log counts as a change.
 */
export function firstChangeAfter(
  { log, options, tail }: Uses<"log" | "options" | "tail">,
  index: LogIndex,
): LoggedChange | null {
  const after = Math.max(index, log.firstIndex);
  if (after < log.start.index) return { index: log.start.index, time: 0 };
  const runner = runnerOf(options.stateMachine)!;
  // Read one entry at a time: the first is usually a change, and a Durable Object pays for each row.
  for (let next = after + 1; next <= tail.lastIndex; next++) {
    const entry = tail.read(next, next, 0)[0]!;
    if (entry.kind === "command" && runner.changesState(entry)) return { index: next, time: entry.data.time };
  }
  return null;
}
