import { crc32c } from "../../storage/crc32c.ts";
import { damaged, readable, rowChecksum } from "../../storage/entry-row.ts";
import type { SqlBinding, SqlStorage } from "../../storage/port.ts";
import type { KeyChange } from "../keys/key-state.ts";
import type { KeyPlace } from "../keys/keys.ts";
import type { Segment } from "./change-segment.ts";
import { readSegment, SegmentWriter } from "./change-segment.ts";

/**
 * The change log's table: all changes of all keys, in order. Each row is an immutable segment of a few kilobytes, because a
 * row for each change would cost ten times as much. The changes of a large entry may span several segments.
 *
 * Startup replays the segments that are not in the key table yet (`keys_written`). Older segments are removed, but the
 * newest always stays, because the next segment's id is derived from it.
 */
const TABLE = `
  CREATE TABLE IF NOT EXISTS change_segments (
    id INTEGER PRIMARY KEY,
    first_revision INTEGER NOT NULL,
    last_revision INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    changes BLOB NOT NULL
  );
  DROP INDEX IF EXISTS change_segments_by_revision;
`;
const INSERT = `
  INSERT INTO change_segments (id, first_revision, last_revision, checksum, changes) VALUES (?, ?, ?, ?, ?)`;
const REMOVE = "DELETE FROM change_segments WHERE id <= ?";
/** A flush removes at most this many obsolete segments. Removal still keeps up, because on average a flush adds far fewer. */
const MAX_REMOVED = 64;
const FIRST_ID = "SELECT coalesce(min(id), 1) AS id FROM change_segments";
const LAST_ID = "SELECT coalesce(max(id), 0) AS id FROM change_segments";
const READ = `
  SELECT id, first_revision, last_revision, checksum, changes FROM change_segments WHERE id = ?`;

/** The change log, including the changes that are not written yet. */
export class ChangeLog {
  readonly #sql: SqlStorage;
  readonly #writer = new SegmentWriter();
  #full: Segment[] = [];
  #lastId: number;
  #lastWritten: number;
  /** A lower bound for the ids of the stored segments. */
  #firstId: number;

  /** Creates the table if it is missing, in the caller's transaction. */
  static create(sql: SqlStorage): void {
    sql.exec(TABLE);
  }

  /** Replaces all segments by an empty one that ends at `revision`, in the caller's transaction. Returns its id. */
  static erase(sql: SqlStorage, revision: number): number {
    sql.exec("DELETE FROM change_segments");
    sql.exec(INSERT, ...emptySegment(revision));
    return 1;
  }

  /** `lastId` is the expected id of the newest segment, or null if unknown. Throws `storage-damaged` if the table disagrees. */
  constructor(sql: SqlStorage, lastId: number | null) {
    this.#sql = sql;
    const found = sql.exec<{ id: number }>(LAST_ID).one().id;
    if (lastId !== null && found < lastId) {
      throw damaged("change_segments", `id=${found + 1}`, "the row is missing");
    }
    if (lastId !== null && found > lastId) {
      throw damaged("change_segments", `id=${lastId + 1}`, "the row should not exist");
    }
    this.#lastId = found;
    this.#firstId = sql.exec<{ id: number }>(FIRST_ID).one().id;
    this.#lastWritten = found === 0 ? 0 : this.#read(found).last;
  }

  /** The newest segment's id; 0: there is none. */
  get lastId(): number {
    return this.#lastId;
  }

  /** Revision of the last written change; 0: there is none. */
  get lastWritten(): number {
    return this.#lastWritten;
  }

  /** Adds the next change, which `write` will write. Returns the id of its segment. */
  add(change: KeyChange & KeyPlace): number {
    const id = this.#lastId + this.#full.length + 1;
    this.#writer.add(change);
    if (this.#writer.isFull) this.#full.push(this.#writer.finish());
    return id;
  }

  /** Writes the added changes, in the caller's transaction. */
  write(): void {
    if (!this.#writer.isEmpty) this.#full.push(this.#writer.finish());
    for (const { first, last, bytes } of this.#full) {
      const id = ++this.#lastId;
      this.#sql.exec(INSERT, id, first, last, checksumOf(id, first, last, bytes), bytes);
      this.#lastWritten = last;
    }
    this.#full = [];
  }

  /** Removes some of the segments up to `segment`, in the caller's transaction. Returns whether there were any. */
  removeSome(segment: number): boolean {
    const end = Math.min(segment, this.#lastId - 1, this.#firstId + MAX_REMOVED - 1);
    if (end < this.#firstId) return false;
    this.#sql.exec(REMOVE, end);
    this.#firstId = end + 1;
    return true;
  }

  /** Returns the changes of one segment, written or not. Throws `storage-damaged` if its row is corrupt. */
  changesIn(id: number): KeyChange[] {
    const { bytes } =
      id <= this.#lastId ? this.#read(id) : (this.#full[id - this.#lastId - 1] ?? this.#writer);
    return readSegment(bytes);
  }

  /** The changes of each written segment, from `segment` on. Throws like `changesIn`. */
  *from(segment: number): Generator<KeyChange[], void> {
    let before = 0;
    for (let id = segment; id <= this.#lastId; id++) {
      const { first, last, bytes } = this.#read(id);
      if (first < before || last < first) {
        throw damaged("change_segments", `id=${id}`, "its revisions are out of sequence");
      }
      before = last;
      yield readSegment(bytes);
    }
  }

  #read(id: number): Segment {
    const [row] = readable("change_segments", `id=${id}`, () =>
      this.#sql.exec<SegmentRow>(READ, id).toArray(),
    );
    if (row === undefined) throw damaged("change_segments", `id=${id}`, "the row is missing");
    const { first_revision: first, last_revision: last, checksum, changes } = row;
    const bytes = new Uint8Array(changes);
    const actual = checksumOf(id, first, last, bytes);
    if (actual === checksum) return { first, last, bytes };
    const problem = `checksum mismatch: computed ${actual}, stored ${checksum}`;
    throw damaged("change_segments", `id=${id}`, problem);
  }
}

/** The row of a first segment that has no changes, and ends at `revision`. */
export function emptySegment(revision: number): SqlBinding[] {
  const bytes = new Uint8Array(0);
  return [1, revision, revision, checksumOf(1, revision, revision, bytes), bytes];
}

type SegmentRow = { first_revision: number; last_revision: number; checksum: number; changes: ArrayBuffer };

function checksumOf(id: number, first: number, last: number, bytes: Uint8Array): number {
  return crc32c(bytes, rowChecksum(id, first, last));
}
