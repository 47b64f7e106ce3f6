import { invariant } from "../../errors.ts";
import { ENTRIES_AT_ONCE, entriesAt } from "../../storage/log-pages.ts";
import type { SqlStorage } from "../../storage/port.ts";
import type { EntryBody } from "../../storage/trimmed-entry.ts";
import { partOf } from "../../storage/trimmed-entry.ts";
import type { KeyState, KeyValue } from "../key-state.ts";
import { valueEntry } from "./key-extra.ts";

const DEFAULT_CACHED_BYTES = 8 << 20;
/** The memory that a kept body takes in addition to its bytes. */
const OVERHEAD_BYTES = 256;
/** `readEach` reads values together until they have this size. */
const TOGETHER_BYTES = 64 << 10;
/** Reading so much takes a few milliseconds. Finding a row takes as long as reading BYTES_PER_ROW. */
const BYTES_PER_TURN = 2 << 20;
const BYTES_PER_ROW = 4096;

const SIZES_PER_PAGE = 1000;
const END_OF_PAGE = `SELECT max(idx) AS last FROM (
  SELECT idx FROM entries WHERE idx > ? AND idx <= ? ORDER BY idx LIMIT ${SIZES_PER_PAGE})`;
const SIZES = `
  SELECT idx AS "index", length(body) AS size FROM entries WHERE idx > ? AND idx <= ? AND length(body) >= ?`;

type EntrySize = { readonly index: number; readonly size: number };

/**
 * Reads values from the bodies of the log's entries, and verifies each entry. The bodies that were used last are kept, because
 * some keys are read often, and thousands of keys may have their values in one entry.
 */
export class EntryValues {
  readonly #sql: SqlStorage;
  readonly #generationBytes: number;
  /** Bodies by revision, in two generations. A body that is not used for a whole generation is dropped. */
  #young = new Map<number, EntryBody>();
  #old = new Map<number, EntryBody>();
  #youngBytes = 0;
  #readBytes = 0;

  /** `cachedBytes`: of both generations. A body above half of that is a generation by itself, or a list would read it for each key. */
  constructor(sql: SqlStorage, cachedBytes = DEFAULT_CACHED_BYTES) {
    this.#sql = sql;
    this.#generationBytes = cachedBytes / 2;
  }

  dropCache(): void {
    this.#young.clear();
    this.#old.clear();
    this.#youngBytes = 0;
  }

  /** A copy of the value. Throws `storage-damaged` if the entry is not as it was written. */
  read(state: KeyState): Uint8Array {
    return this.#view(state).slice();
  }

  /** The value, from memory where it is there. */
  of(state: KeyState): Uint8Array {
    return hasValue(state) ? state.value : this.read(state);
  }

  /** The entries up to `upTo` that have `leastBytes` or more, page by page. */
  *entrySizes({ upTo, leastBytes }: { upTo: number; leastBytes: number }): Generator<EntrySize[], void> {
    for (let after = 0; ; ) {
      const { last } = this.#sql.exec<{ last: number | null }>(END_OF_PAGE, after, upTo).one();
      if (last === null) return;
      yield this.#sql.exec<EntrySize>(SIZES, after, last, leastBytes).toArray();
      after = last;
    }
  }

  /** Counts rows that were read in another way. */
  countRows(rows: number): void {
    this.#readBytes += rows * BYTES_PER_ROW;
  }

  /** Whether the caller should yield to the event loop, by the amount read since this last returned true. */
  needsPause(): boolean {
    if (this.#readBytes < BYTES_PER_TURN) return false;
    this.#readBytes = 0;
    return true;
  }

  #view(state: KeyState): Uint8Array {
    const { valueOffset, valueLength } = state;
    const revision = valueEntry(state);
    const body = this.#held(revision) ?? this.#load([revision])[0]!;
    const value = partOf(body, valueOffset, valueLength);
    // The log must keep an entry as long as a key refers to it. Otherwise reads would show a key as absent that is not.
    invariant(
      value !== null,
      "a key's value is in its entry",
      () => `entry ${revision} does not hold ${valueLength} bytes at ${valueOffset}`,
    );
    return value;
  }

  /** The states with their values, a few at a time, because one statement reads several entries at half the cost. */
  *readEach(states: readonly KeyState[]): Generator<KeyValue[], void> {
    for (let from = 0; from < states.length; ) {
      const wanted = new Set<number>();
      let bytes = 0;
      let end = from;
      do {
        const { valueLength } = states[end]!;
        const revision = valueEntry(states[end]!);
        if (!hasValue(states[end]!) && this.#held(revision) === undefined) wanted.add(revision);
        bytes += valueLength;
        end++;
      } while (end < states.length && wanted.size < ENTRIES_AT_ONCE && bytes < TOGETHER_BYTES);
      if (wanted.size > 0) this.#load([...wanted]);
      yield states.slice(from, end).map((state) => this.#withValue(state));
      from = end;
    }
  }

  #withValue(state: KeyState): KeyValue {
    if (hasValue(state)) return state;
    // A thousand lists may come to the same large value at once.
    return { ...state, value: state.valueLength > TOGETHER_BYTES ? this.#view(state) : this.read(state) };
  }

  #held(revision: number): EntryBody | undefined {
    const young = this.#young.get(revision);
    if (young !== undefined) return young;
    const old = this.#old.get(revision);
    if (old !== undefined) this.#keep(revision, old);
    return old;
  }

  #load(revisions: readonly number[]): EntryBody[] {
    return entriesAt(this.#sql, revisions).map(({ index, data }) => {
      this.#keep(index, data);
      this.#readBytes += data.bytes.length + BYTES_PER_ROW;
      return data;
    });
  }

  #keep(revision: number, body: EntryBody): void {
    const bytes = body.bytes.length + OVERHEAD_BYTES;
    if (this.#youngBytes + bytes > this.#generationBytes) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    this.#young.set(revision, body);
    this.#youngBytes += bytes;
  }
}

export function hasValue(state: KeyState): state is KeyValue {
  return "value" in state;
}
