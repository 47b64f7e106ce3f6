import type { SqlStorage } from "../../storage/port.ts";
import type { EntryBody } from "../../storage/trimmed-entry.ts";
import { valueEntry } from "../keys/key-extra.ts";
import type { KeyState } from "../keys/key-state.ts";
import { BatchIndex } from "./batch-index.ts";
import { GenerationalCache } from "./generational-cache.ts";

/** An entry is always read whole unless it has this many bytes besides the wanted value. */
const MIN_OTHER_BYTES = 8 << 10;
/** After this many consecutive fetches from one batch, its other values will probably follow, so it is read whole. */
const MAX_FETCHES_IN_A_ROW = 3;

/** Reads single values of large batches, and caches them apart from their batches. */
export class BatchValues {
  readonly #sql: SqlStorage;
  readonly #onFetch: (entryBytes: number) => void;
  /** Indexes by revision. They have their own cache, because a scan of many values must not evict them. */
  readonly #indexes: GenerationalCache<number, BatchIndex>;
  readonly #values: GenerationalCache<string, Uint8Array>;
  #lastRevision = 0;
  #fetchesInARow = 0;

  /** `onFetch` gets the size of the whole entry, because SQLite loads all of it to return a part. */
  constructor(sql: SqlStorage, maxBytes: number, onFetch: (entryBytes: number) => void) {
    this.#sql = sql;
    this.#onFetch = onFetch;
    this.#indexes = new GenerationalCache((2 * maxBytes) / 3, ({ byteLength }) => byteLength);
    this.#values = new GenerationalCache(maxBytes / 3, ({ byteLength }) => byteLength);
  }

  /** Indexes the verified entry that was read for this key's value, if it is a large batch. */
  index(state: KeyState, body: EntryBody): void {
    if (body.bytes.length - state.valueLength < MIN_OTHER_BYTES) return;
    const revision = valueEntry(state);
    if (!this.#indexes.get(revision)?.describes(body))
      this.#indexes.set(revision, new BatchIndex(revision, body));
  }

  isIndexed(revision: number): boolean {
    return this.#indexes.peek(revision) !== undefined;
  }

  checksumOf(state: KeyState): number | null {
    return this.#indexes.get(valueEntry(state))?.checksumOf(state) ?? null;
  }

  /** Returns the verified value, which must not be modified, or null if the caller must read the whole entry. */
  read(state: KeyState): Uint8Array | null {
    if (state.valueLength === 0) return new Uint8Array(0);
    const revision = valueEntry(state);
    const index = this.#indexes.get(revision);
    if (index === undefined) return null;
    const place = `${revision} ${state.valueOffset}`;
    const cached = this.#values.get(place);
    if (cached !== undefined) return cached;
    this.#fetchesInARow = revision === this.#lastRevision ? this.#fetchesInARow + 1 : 1;
    this.#lastRevision = revision;
    if (this.#fetchesInARow > MAX_FETCHES_IN_A_ROW) return null;
    this.#onFetch(index.entryBytes);
    const value = index.read(this.#sql, state);
    if (value !== null) this.#values.set(place, value);
    return value;
  }

  clear(): void {
    this.#indexes.clear();
    this.#values.clear();
  }
}
