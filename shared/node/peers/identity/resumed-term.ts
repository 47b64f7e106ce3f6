import type { LogIndex } from "../../../raft/types.ts";
import type { LogEntry } from "../../../storage/entry.ts";
import type { LogStore } from "../../../storage/log-store.ts";
import type { ResumedTerm } from "../../wire/messages.ts";

/**
 * Only for exchanges with members of release 0.3, which neither send nor compare fingerprints
 * (divergence-detector.ts). Detects a leader that resumed its term (raft/hibernation.ts) from storage that was set back.
 *
 * The leader's calls name the end of its log at its start, and a time below which it stamps no new entry. So an entry's
 * time shows whether it is from before that start.
 */

/** Reads the log, with the entries that are not written yet. */
interface ReadableLog {
  readonly lastIndex: LogIndex;
  range(first: LogIndex, last: LogIndex): Iterable<LogEntry>;
}

/** An entry of this log that the resumed leader has lost. null: there is none. */
export function findLostEntry(log: LogStore, tail: ReadableLog, resumed: ResumedTerm): LogIndex | null {
  const first = Math.max(resumed.index, log.start.index + 1);
  for (const { index, term, data } of tail.range(first, Math.min(first + 1, tail.lastIndex))) {
    // The leader's last entry differs if an earlier start from that storage has appended it.
    const isLost = index === resumed.index ? data.time !== resumed.time : data.time < resumed.since;
    if (isLost && term === resumed.term) return index;
  }
  return null;
}
