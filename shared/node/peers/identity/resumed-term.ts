import type { LogIndex } from "../../../raft/types.ts";
import type { LogEntry } from "../../../storage/entry.ts";
import type { LogStore } from "../../../storage/log-store.ts";
import type { ResumedTerm } from "../../wire/messages.ts";

/**
 * Detects a leader that resumed its term (raft/hibernation.ts) from storage that was rolled back. Needed only with members
 * of release 0.3, which neither send nor compare fingerprints (divergence-detector.ts).
 *
 * The leader's RPCs carry its last log position at its restart, and a lower bound for the timestamps of its new entries. So
 * an entry's timestamp shows whether the entry predates that restart.
 */

/** Reads the log, with the entries that are not written yet. */
interface ReadableLog {
  readonly lastIndex: LogIndex;
  range(first: LogIndex, last: LogIndex): Iterable<LogEntry>;
}

/** Returns the index of an entry of this log that the resumed leader has lost, or null if there is none. */
export function findLostEntry(log: LogStore, tail: ReadableLog, resumed: ResumedTerm): LogIndex | null {
  const first = Math.max(resumed.index, log.start.index + 1);
  for (const { index, term, data } of tail.range(first, Math.min(first + 1, tail.lastIndex))) {
    // An entry after the leader's last index is lost if it was created before the leader's restart. The entry at that index
    // is lost if its timestamp differs from the leader's: the leader then wrote another entry there, after an earlier
    // restart from the rolled-back storage.
    const isLost = index === resumed.index ? data.time !== resumed.time : data.time < resumed.since;
    if (isLost && term === resumed.term) return index;
  }
  return null;
}
