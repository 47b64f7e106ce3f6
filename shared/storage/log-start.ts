import type { LogIndex } from "../raft/types.ts";
import { damaged } from "./entry-row.ts";

/**
 * The log's compaction point. Up to `index` the log is compacted (log-sweep.ts): the `entries` table holds only the entries
 * that are still needed. All later entries are present.
 */
export interface LogStart {
  /** The last compacted index, or 0 if the log was never compacted. */
  readonly index: LogIndex;
  /** The timestamp of the entry at `index`. */
  readonly time: number;
  /**
   * The checksum of the last compacted entry (entry-checksum.ts), kept because the entry itself may be gone. It is valid
   * only if `last.index` equals `index`: an earlier release advances `index` when it compacts, but leaves this field
   * unchanged.
   */
  readonly last?: { readonly index: LogIndex; readonly checksum: number } | undefined;
  /** The number of commands up to `index`, including removed ones. */
  readonly commands: number;
  /** The number of entries that are left up to `index`, the bytes of their bodies, and their checksums combined by XOR. */
  readonly rows: number;
  readonly bytes: number;
  readonly sum: number;
}

/** The fields of the sender's `LogStart` that a snapshot includes. */
export type SnapshotStart = Pick<LogStart, "index" | "time" | "last" | "commands">;

export const WHOLE_LOG: LogStart = { index: 0, time: 0, commands: 0, rows: 0, bytes: 0, sum: 0 };

/** A placeholder for the counts after a snapshot was installed. The entries are counted at the next startup. */
export const NOT_COUNTED = { rows: -1, bytes: 0, sum: 0 } as const;

/** Parses the `LogStart` stored in `meta`, whose rows have checksums. `text` is null if the log was never compacted. */
export function parseLogStart(text: string | null): LogStart {
  if (text === null) return WHOLE_LOG;
  try {
    const start = JSON.parse(text) as LogStart;
    if (Object.keys(WHOLE_LOG).every((name) => Number.isSafeInteger(start[name as keyof LogStart])))
      return start;
  } catch {
    // Invalid JSON falls through to the error below.
  }
  throw damaged("meta", "key=logStart", "its value cannot be read");
}
