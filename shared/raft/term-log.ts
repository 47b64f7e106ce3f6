import { invariant } from "../errors.ts";
import type { Entry, EntryRange, LogIndex, Term, TermRun } from "./types.ts";

/**
 * The log metadata that a Raft instance keeps: the term of each index, the durable index, and the sizes of the newest
 * entries. It has no payloads. It is plain data, so it is cloned and encoded with the rest of the Raft state.
 */
export interface TermLog {
  runs: TermRun[];
  /** The log is compacted up to here, so these entries cannot be sent. 0: the storage has every entry. */
  start: LogIndex;
  lastIndex: LogIndex;
  /** Every entry up to here is durable, with the content that this log has now. */
  durableIndex: LogIndex;
  /** Sizes of the entries from `sizesFirst` to `lastIndex`; older ones are not known. */
  sizesFirst: LogIndex;
  sizes: number[];
}

/**
 * Sizes are kept for at least this many of the newest entries. Flow control needs the sizes of the entries that are still to
 * be sent, which are far fewer unless a follower lags.
 */
const sizesKept = 8192;

export function createTermLog(runs: readonly TermRun[], start: LogIndex, lastIndex: LogIndex): TermLog {
  const durableIndex = lastIndex;
  return { runs: [...runs], start, lastIndex, durableIndex, sizesFirst: lastIndex + 1, sizes: [] };
}

/** Returns the term of the entry at `index`: 0 for index 0, and undefined past the last entry. */
export function termAt(log: Pick<TermLog, "runs" | "lastIndex">, index: LogIndex): Term | undefined {
  if (index === 0) return 0;
  if (index < 0 || index > log.lastIndex) return undefined;
  return log.runs[runAt(log, index)]?.term;
}

export function lastTerm(log: TermLog): Term {
  return log.runs.at(-1)?.term ?? 0;
}

/** Whether the other log is at least as up to date as this one (paper 5.4.1): the later last term wins, then the longer log. */
export function isUpToDate(log: TermLog, otherLastTerm: Term, otherLastIndex: LogIndex): boolean {
  const own = lastTerm(log);
  return otherLastTerm > own || (otherLastTerm === own && otherLastIndex >= log.lastIndex);
}

export function appendEntry(log: TermLog, entry: Entry): void {
  invariant(
    entry.index === log.lastIndex + 1,
    "log is contiguous",
    () => `${entry.index} after ${log.lastIndex}`,
  );
  const term = lastTerm(log);
  invariant(entry.term >= term, "terms never decrease along the log", () => `${entry.term} after ${term}`);
  if (entry.term > term) log.runs.push({ term: entry.term, first: entry.index });
  log.lastIndex = entry.index;
  log.sizes.push(entry.size);
  if (log.sizes.length > 2 * sizesKept) {
    log.sizes.splice(0, log.sizes.length - sizesKept);
    log.sizesFirst = log.lastIndex - log.sizes.length + 1;
  }
}

/** Removes the entry at `from` and everything after it. */
export function truncateFrom(log: TermLog, from: LogIndex): void {
  while (log.runs.length > 0 && (log.runs.at(-1) as TermRun).first >= from) log.runs.pop();
  log.lastIndex = from - 1;
  log.durableIndex = Math.min(log.durableIndex, log.lastIndex);
  if (from <= log.sizesFirst) {
    log.sizes = [];
    log.sizesFirst = from;
  } else {
    log.sizes.length = from - log.sizesFirst;
  }
}

/**
 * The largest index at or below `index` whose term is at most `term`. Leader and follower both use it to skip whole terms,
 * so finding a conflict takes one round trip for each term, not for each entry (paper 5.3, end).
 */
export function findConflictByTerm(log: TermLog, index: LogIndex, term: Term): LogIndex {
  let candidate = Math.min(index, log.lastIndex);
  for (let run = runAt(log, candidate); run >= 0; run--) {
    const { term: runTerm, first } = log.runs[run] as TermRun;
    if (runTerm <= term) return candidate;
    candidate = first - 1;
  }
  return 0;
}

/** Total size of a range. undefined: it begins before the first entry whose size is known. */
export function bytesOf(log: TermLog, range: EntryRange): number | undefined {
  if (range.first < log.sizesFirst) return undefined;
  let bytes = 0;
  for (let index = range.first; index <= range.last; index++) bytes += log.sizes[index - log.sizesFirst] ?? 0;
  return bytes;
}

/** Returns the position in `runs` of the `TermRun` that contains `index`, or -1 if `index` is before the first one. */
function runAt(log: Pick<TermLog, "runs">, index: LogIndex): number {
  let low = 0;
  let high = log.runs.length - 1;
  // Fast path: nearly all lookups are for the newest term.
  if (high >= 0 && (log.runs[high] as TermRun).first <= index) return high;
  while (low <= high) {
    const middle = (low + high) >> 1;
    if ((log.runs[middle] as TermRun).first <= index) low = middle + 1;
    else high = middle - 1;
  }
  return high;
}
