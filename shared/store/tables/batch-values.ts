import type { SqlStorage } from "../../storage/port.ts";
import type { EntryBody } from "../../storage/trimmed-entry.ts";
import { valueEntry } from "../keys/key-extra.ts";
import type { KeyState } from "../keys/key-state.ts";
import { BatchIndex } from "./batch-index.ts";
import { GenerationalCache } from "./generational-cache.ts";

/** An entry is always read whole unless it has this many bytes besides the wanted value. */
const MIN_OTHER_BYTES = 8 << 10;
/** Two fetches from a batch are close if they are at most this many fetches apart, which allows for several readers. */
const CLOSE_DISTANCE = 16;
/** After this many close fetches, the batch's other values will probably follow, so it is read whole. */
const MAX_CLOSE_FETCHES = 3;
/** An index costs as much as two reads of its batch. Once indexes are evicted, only one miss in this many builds one. */
const MISSES_PER_INDEX = 11;

/** Reads single values of large batches, and caches them apart from their batches. */
export class BatchValues {
  readonly #sql: SqlStorage;
  readonly #onFetch: (entryBytes: number) => void;
  /** Indexes by revision. They have their own cache, because a scan of many values must not evict them. */
  readonly #indexes: GenerationalCache<number, BatchIndex>;
  readonly #values: GenerationalCache<string, Uint8Array>;
  #fetches = 0;
  #misses = 0;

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
    const known = this.#indexes.get(revision);
    if (known === undefined && this.#indexes.hasEvicted && ++this.#misses % MISSES_PER_INDEX !== 0) return;
    if (!known?.describes(body)) this.#indexes.set(revision, new BatchIndex(revision, body));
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
    index.closeFetches = ++this.#fetches - index.lastFetch <= CLOSE_DISTANCE ? index.closeFetches + 1 : 1;
    index.lastFetch = this.#fetches;
    if (index.closeFetches > MAX_CLOSE_FETCHES) {
      index.closeFetches = 0;
      return null;
    }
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
