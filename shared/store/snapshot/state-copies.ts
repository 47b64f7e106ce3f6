import type { StateCopy } from "../../replica/state-machine/state-machine.ts";
import type { SqlStorage } from "../../storage/port.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import { readTable } from "../../storage/table-rows.ts";
import type { TombstoneGc } from "../compaction/tombstone-gc.ts";
import type { KeyCache } from "../memory/key-cache.ts";
import type { ChangeLog } from "../tables/change-log.ts";
import type { Written } from "../tables/keys-written.ts";
import { writtenChecksum } from "../tables/keys-written.ts";
import type { RangeTombstones } from "../tables/range-tombstones.ts";

export const KEYS = {
  table: "keys",
  columns: [
    ...["key", "revision", "value_offset", "value_length", "create_revision", "version", "flags", "checksum"],
    "extra",
  ],
  first: new Uint8Array(0),
  together: 512,
};
export const SEGMENTS = {
  table: "change_segments",
  columns: ["id", "first_revision", "last_revision", "checksum", "changes"],
  first: 0,
  together: 32,
};
export const DELETIONS = {
  table: "prefix_deletions",
  columns: ["id", "segment", "deletions", "checksum"],
  first: 0,
  together: 1,
};
export const WRITTEN = { table: "keys_written", columns: ["id", "segment", "checksum", "forgotten"] };

/**
 * Copies of the store's tables, for snapshots sent to other nodes.
 *
 * The key table is copied while writes continue. The copied rows are at least as new as the table was when the copy began,
 * and the change log segments since then bring them up to date, as at every startup. So a copy keeps no states in memory,
 * however much changes meanwhile. While a copy is open, no segment is removed, no range tombstone is swept, and no tombstone
 * is removed.
 */
export class StateCopies {
  readonly #sql: SqlStorage;
  readonly #log: ChangeLog;
  readonly #cache: KeyCache;
  readonly #deletions: RangeTombstones;
  readonly #tombstoneGc: TombstoneGc;
  #open = 0;

  constructor(
    sql: SqlStorage,
    log: ChangeLog,
    cache: KeyCache,
    deletions: RangeTombstones,
    tombstoneGc: TombstoneGc,
  ) {
    this.#sql = sql;
    this.#log = log;
    this.#cache = cache;
    this.#deletions = deletions;
    this.#tombstoneGc = tombstoneGc;
  }

  get areOpen(): boolean {
    return this.#open > 0;
  }

  begin(): StateCopy {
    this.#open++;
    const segment = this.#cache.writtenSegment;
    return {
      tables: [KEYS, SEGMENTS, DELETIONS, WRITTEN].map(({ table }) => table),
      early: readTable(this.#sql, KEYS),
      late: () => this.#late(segment, this.#log.lastId, this.#deletions.lastId),
      end: () => {
        this.#open--;
      },
    };
  }

  /**
   * Yields the rows that bring the copied key table up to date. `segment` is the last segment that the table fully contained
   * when the copy began.
   */
  *#late(segment: number, lastSegment: number, lastDeletion: number): Generator<TableRows, void> {
    // The newest change log segment is always included, so that the receiver knows the last segment id.
    yield* readTable(this.#sql, SEGMENTS, Math.min(segment, lastSegment - 1), lastSegment);
    yield* readTable(this.#sql, DELETIONS, 0, lastDeletion);
    yield writtenRows({ segment, forgotten: this.#tombstoneGc.upTo });
  }
}

export function writtenRows(written: Written): TableRows {
  return { ...WRITTEN, rows: [[1, written.segment, writtenChecksum(written), written.forgotten]] };
}
