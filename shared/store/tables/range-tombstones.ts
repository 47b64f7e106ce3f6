import { damaged, readable, rowChecksum } from "../../storage/entry-row.ts";
import { readMeta, writeMeta } from "../../storage/meta.ts";
import type { SqlStorage } from "../../storage/port.ts";
import { existingTables, schemaVersionOf } from "../../storage/schema.ts";
import { PrefixDeletions } from "../keys/prefix-deletions.ts";

const TABLE = `
  CREATE TABLE IF NOT EXISTS prefix_deletions (
    id INTEGER PRIMARY KEY, segment INTEGER NOT NULL, deletions TEXT NOT NULL, checksum INTEGER NOT NULL)`;
const READ = "SELECT id, segment, deletions, checksum FROM prefix_deletions ORDER BY id";
const INSERT = "INSERT INTO prefix_deletions (id, segment, deletions, checksum) VALUES (?, ?, ?, ?)";
const DELETE = "DELETE FROM prefix_deletions WHERE id = ?";

/**
 * The first schema version with range tombstones. An older release must not open such data, because it would still show the
 * keys under a deleted prefix.
 */
const FIRST_VERSION = schemaVersionOf(2);

type RangeTombstoneRow = Record<"id" | "segment" | "checksum", number> & { deletions: string };
type RangeTombstone = readonly [prefix: string, revision: number];

/**
 * The most prefix deletions in one row, chosen to stay below a Durable Object's row limit of 2 MB. A prefix has up to 512
 * bytes, and JSON escaping can make it six times as long.
 */
const DELETIONS_PER_ROW = 256;

/** A row of the table: the deletions of one flush, or a part of them. */
export interface DeletionBatch {
  readonly id: number;
  /**
   * The id of the newest change log segment when this row was flushed. The row's deletions are swept only once the key table
   * contains that segment.
   */
  readonly segment: number;
  readonly deletions: readonly RangeTombstone[];
}

/** The deletions of prefixes that are not swept yet (deletion-sweep.ts). They are kept in memory and in their own table. */
export class RangeTombstones {
  readonly prefixes = new PrefixDeletions();
  readonly #sql: SqlStorage;
  /** The table's rows, oldest first. */
  readonly #batches: DeletionBatch[] = [];
  /** The deletions of the entry that is being applied. */
  #staged: RangeTombstone[] = [];
  #unwritten: RangeTombstone[] = [];
  #areSupported = false;

  /** Creates the table if it is missing, in the caller's transaction. */
  constructor(sql: SqlStorage) {
    this.#sql = sql;
    sql.exec(TABLE);
  }

  /** Loads the table. `rows` is the expected row count, or null if unknown. Throws `storage-damaged`. */
  read(rows: number | null): void {
    const found = readable("prefix_deletions", "all rows", () =>
      this.#sql.exec<RangeTombstoneRow>(READ).toArray(),
    );
    if (rows !== null && found.length !== rows) {
      throw damaged("prefix_deletions", "all rows", `expected ${rows}, found ${found.length}`);
    }
    for (const { id, segment, deletions, checksum } of found) {
      if (rowChecksum(id, segment, deletions) !== checksum) {
        throw damaged("prefix_deletions", `id=${id}`, "its columns do not match their checksum");
      }
      const batch = { id, segment, deletions: JSON.parse(deletions) as RangeTombstone[] };
      this.#batches.push(batch);
      for (const [prefix, revision] of batch.deletions) this.prefixes.add(prefix, revision);
    }
  }

  /** The number of rows in the table. */
  get rows(): number {
    return this.#batches.length;
  }

  /** The id of the newest row; 0: there is none. */
  get lastId(): number {
    return this.#batches.at(-1)?.id ?? 0;
  }

  /** The number of deletions in the table. */
  get length(): number {
    return this.#batches.reduce((sum, { deletions }) => sum + deletions.length, 0);
  }

  get oldest(): DeletionBatch | undefined {
    return this.#batches[0];
  }

  /** The index of the entry that is being applied, if it has deleted a prefix; otherwise 0. */
  get stagedAt(): number {
    return this.#staged[0]?.[1] ?? 0;
  }

  /** Whether every release that can open this storage knows range tombstones. Once true, it stays true. */
  get areSupported(): boolean {
    this.#areSupported ||=
      !existingTables(this.#sql).has("meta") || readMeta(this.#sql).schemaVersion >= FIRST_VERSION;
    return this.#areSupported;
  }

  *all(): Generator<RangeTombstone, void> {
    for (const { deletions } of this.#batches) yield* deletions;
  }

  stage(prefix: string, revision: number): void {
    this.prefixes.add(prefix, revision);
    this.#staged.push([prefix, revision]);
  }

  /** Keeps the staged deletions, and returns them. */
  commit(): readonly RangeTombstone[] {
    const staged = this.#staged;
    if (staged.length === 0) return staged;
    this.#staged = [];
    this.#unwritten.push(...staged);
    return staged;
  }

  rollback(): void {
    for (const [prefix, revision] of this.#staged) this.prefixes.remove(prefix, revision);
    this.#staged = [];
  }

  /** Writes the committed deletions, in the caller's transaction. `segment`: the newest segment of changes. */
  write(segment: number): void {
    if (this.#unwritten.length > 0 && !this.areSupported)
      writeMeta(this.#sql, "schemaVersion", FIRST_VERSION);
    for (let first = 0; first < this.#unwritten.length; first += DELETIONS_PER_ROW) {
      const deletions = this.#unwritten.slice(first, first + DELETIONS_PER_ROW);
      const id = (this.#batches.at(-1)?.id ?? 0) + 1;
      const text = JSON.stringify(deletions);
      this.#sql.exec(INSERT, id, segment, text, rowChecksum(id, segment, text));
      this.#batches.push({ id, segment, deletions });
    }
    if (this.#unwritten.length > 0) this.#unwritten = [];
  }

  /** Removes the oldest row after its deletions were swept, in the caller's transaction. */
  removeOldest(): void {
    const batch = this.#batches.shift();
    if (batch === undefined) return;
    this.#sql.exec(DELETE, batch.id);
    for (const [prefix, revision] of batch.deletions) this.prefixes.remove(prefix, revision);
  }
}
