import type { LogIndex } from "../../raft/types.ts";
import type { EntryRow } from "../../storage/entry-row.ts";
import { ENTRY_COLUMNS } from "../../storage/entry-row.ts";
import { rowsAfter } from "../../storage/log-pages.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { DurableStorage, SqlStorage } from "../../storage/port.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import { readTable } from "../../storage/table-rows.ts";
import { SESSION_TABLES } from "../dedup/command-dedup.ts";
import { logChangedError } from "../log/log-tail.ts";
import type { Fingerprint } from "../messages.ts";
import type { DescribedCopy } from "../state-machine/table-copies.ts";
import { FrameWriter, SNAPSHOT_FORMAT } from "./frames.ts";

/** Where a snapshot is read from. */
export interface SnapshotSource {
  readonly storage: DurableStorage;
  readonly log: LogStore;
  /** See `StateMachine.copy`. */
  readonly copy: DescribedCopy;
  /** Whether to include unapplied entries, for a backup of a node that has lost its cluster. */
  readonly withTail?: boolean;
  /** The snapshot includes the entries up to this committed index, even if its state is older. */
  readonly atLeast?: LogIndex;
  readonly fingerprintAt?: (index: LogIndex) => Fingerprint | undefined;
}

export const ENTRIES = { table: "entries", columns: ENTRY_COLUMNS.split(", ") };
/** The maximum total size of the log entries that are read from storage for one frame. */
export const TOGETHER_BYTES = 256 << 10;

/**
 * Reads a snapshot frame by frame (frames.ts), while the node keeps running. A snapshot is a copy of the node's tables
 * as a restart would find them: the remaining entries, and the state as of the stored applied index. The log must not
 * be compacted meanwhile. `after`: the reader has the entries up to there from an earlier snapshot. Returns the
 * snapshot's applied index.
 */
export function* readSnapshot(
  { storage: { sql }, log, copy, withTail = false, atLeast = 0, fingerprintAt }: SnapshotSource,
  after: LogIndex,
): Generator<Uint8Array, LogIndex> {
  const frames = new FrameWriter();
  try {
    const { rows: _rows, bytes: _bytes, sum: _sum, ...start } = log.start;
    const head = { format: SNAPSHOT_FORMAT, start, applied: log.applied, after, bytes: sql.databaseSize };
    yield frames.write({ kind: "head", head });
    const applied = Math.max(after, log.applied);
    for (const rows of entryRows(sql, after, applied)) yield frames.write({ kind: "rows", rows });
    for (const rows of copy.early) yield frames.write({ kind: "rows", rows });

    // The following values must describe one moment, so they are all captured before the next `yield`.
    const index = log.applied;
    const late = copy.late();
    const sessions = SESSION_TABLES.flatMap((table) => [...readTable(sql, table)]);
    const tables = [ENTRIES.table, ...copy.tables, ...SESSION_TABLES.map(({ table }) => table)];
    // `contained` is the index after which the receiver replays entries. In a cluster restored from a backup, the replay
    // must not begin before the cluster's first entry.
    const contained = Math.max(copy.contains?.() ?? index, log.firstIndex - 1);
    const end = { index, contained, term: log.termAt(index), clusterId: log.clusterId!, tables };
    const fingerprint = fingerprintAt?.(index);
    const schema = copy.schema?.();
    const last = withTail ? log.lastIndex : Math.max(index, atLeast);
    const lastTerm = log.termAt(last);
    for (const rows of entryRows(sql, applied, last)) yield frames.write({ kind: "rows", rows });
    // The node kept running during the `yield`s above. Abort if a leader has overwritten uncommitted entries meanwhile,
    // because the copy could then mix two logs.
    if (last > log.lastIndex || log.termAt(last) !== lastTerm) throw logChangedError();
    for (const rows of late) yield frames.write({ kind: "rows", rows });
    for (const rows of sessions) yield frames.write({ kind: "rows", rows });
    yield frames.write({ kind: "end", end: { ...end, fingerprint, ...(schema && { schema }) } });
    return index;
  } finally {
    copy.end();
  }
}

function* entryRows(sql: SqlStorage, after: LogIndex, upTo: LogIndex): Generator<TableRows, void> {
  for (const page of entryPages(sql, after, upTo))
    yield { ...ENTRIES, rows: page.map((row) => ENTRIES.columns.map((column) => row[column]!)) };
}

/** Yields the stored entries of a range, as many at once as fit into a frame. No page is empty. */
export function* entryPages(sql: SqlStorage, after: LogIndex, upTo: LogIndex): Generator<EntryRow[], void> {
  // `rowsAfter` measures hundreds of entries, even if only a few fit. So it gets a range of twice the last page's indexes.
  for (let last = after, span = upTo - after; last < upTo;) {
    const end = Math.min(upTo, last + span);
    const found = rowsAfter(sql, last, end, TOGETHER_BYTES);
    const next = found.at(-1)?.idx ?? end;
    span = 2 * (next - last);
    last = next;
    if (found.length > 0) yield found;
  }
}
