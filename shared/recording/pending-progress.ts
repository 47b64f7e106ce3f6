import type { LogIndex } from "../raft/types.ts";
import type { LogEntry } from "../storage/entry.ts";
import type { ContentHash } from "./content-hash.ts";
import { isBlockEnd } from "./content-hash.ts";
import type { ProgressRecord, RecordedConfiguration, RecordedRun } from "./records.ts";
import { recordedConfiguration } from "./records.ts";

/** The maximum number of block hashes in one record. The size is limited, because readers keep a whole record in memory. */
const maxBlocks = 1024;

/** The entries that were appended to the Raft log since the last progress record. The fields are those of `ProgressRecord`. */
interface AddedEntries {
  readonly first: LogIndex;
  last: LogIndex;
  readonly runs: RecordedRun[];
  readonly blocks: (string | null)[];
  readonly configurations: RecordedConfiguration[];
}

/** Batches the log's progress over many turns of the node's loop into one record. */
export class PendingProgress {
  readonly #hash: ContentHash;
  #entries: AddedEntries | null = null;
  #indexes: { -readonly [Name in keyof ProgressRecord]?: ProgressRecord[Name] } = {};

  /** `hash` is the log's content hash, which `addEntries` updates. */
  constructor(hash: ContentHash) {
    this.#hash = hash;
  }

  get isFull(): boolean {
    return this.#entries !== null && this.#entries.blocks.length >= maxBlocks;
  }

  addEntries(entries: readonly LogEntry[]): void {
    for (const entry of entries) {
      const { index, term, configuration } = entry;
      this.#hash.append(entry);
      this.#entries ??= { first: index, last: index, runs: [], blocks: [], configurations: [] };
      const { runs, blocks, configurations } = this.#entries;
      this.#entries.last = index;
      if (runs.at(-1)?.[1] !== term) runs.push([index, term]);
      if (isBlockEnd(index)) blocks.push(this.#hash.text);
      if (configuration) configurations.push(recordedConfiguration(index, configuration));
    }
  }

  set(what: "durable" | "acknowledged" | "commit" | "applied", index: LogIndex): void {
    this.#indexes[what] = index;
  }

  addReads(readIndex: LogIndex, reads: number): void {
    this.#indexes.reads = (this.#indexes.reads ?? 0) + reads;
    this.#indexes.readIndex = Math.max(this.#indexes.readIndex ?? 0, readIndex);
  }

  /** Returns the batched progress as a record, and starts a new batch. Returns null if the batch is empty. */
  take(): ProgressRecord | null {
    const [added, indexes] = [this.#entries, this.#indexes];
    if (added === null && Object.keys(indexes).length === 0) return null;
    this.#entries = null;
    this.#indexes = {};
    if (added === null) return { event: "progress", ...indexes };
    const { blocks, configurations, ...entries } = added;
    return {
      event: "progress",
      ...entries,
      hash: this.#hash.text,
      ...(blocks.length > 0 && { blocks }),
      ...(configurations.length > 0 && { configurations }),
      ...indexes,
    };
  }
}
