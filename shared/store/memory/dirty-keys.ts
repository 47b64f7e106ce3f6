import type { KeyRecord } from "./key-record.ts";

/** The cost of sorting a record, as a multiple of the cost of scanning it. */
const SORT_COST = 8;
/** `sortAhead` leaves fewer records than this unsorted. */
const MAX_UNSORTED = 4096;

/**
 * Selects the records that a search needs, from records that are sorted by code units. It must drop those that fail
 * `isCurrent`. A search that needs only a few can thus skip the rest unseen.
 */
export type Selection = (sorted: KeyRecord[], isCurrent?: (record: KeyRecord) => boolean) => KeyRecord[];

export const selectAll: Selection = (sorted, isCurrent) => (isCurrent ? sorted.filter(isCurrent) : sorted);

/**
 * The records of changed keys, with prefix search. Searches are usually rare, so keeping the records sorted would be wasted
 * work. But one entry may run thousands of searches. So a search scans the unsorted records, and sorts them once the scans
 * together have cost as much as a sort.
 */
export class DirtyKeys {
  #sorted: KeyRecord[] = [];
  /** The records that were added since the last sort, in the order of their addition. */
  #recent: KeyRecord[] = [];
  #scanned = 0;

  get length(): number {
    return this.#sorted.length + this.#recent.length;
  }

  add(record: KeyRecord): void {
    this.#recent.push(record);
  }

  /**
   * Removes the last `count` added records, for a rollback. The caller must clear their `isDirty` first: a sort may have
   * mixed them with older records, and then only that flag tells them apart.
   */
  removeLast(count: number): void {
    const sorted = count - this.#recent.length;
    this.#recent.length = Math.max(0, -sorted);
    if (sorted > 0) this.#sorted = this.#sorted.filter(({ isDirty }) => isDirty);
  }

  /** The records whose keys begin with `prefix`, in any order. */
  under(prefix: string, select: Selection = selectAll): KeyRecord[] {
    this.#scanned += this.#recent.length;
    if (this.#scanned > SORT_COST * this.length) this.#sort();
    const found = select(sortedUnder(this.#sorted, prefix));
    for (const record of this.#recent) if (record.key.startsWith(prefix)) found.push(record);
    return found;
  }

  /** Sorts the recent records if there are many, so that `take` need not sort all records in one turn. */
  sortAhead(): void {
    if (this.#recent.length >= MAX_UNSORTED) this.#sort();
  }

  /** Removes all records, and returns them sorted as `sortedUnder` needs them. */
  take(): KeyRecord[] {
    this.#sort();
    const all = this.#sorted;
    this.#sorted = [];
    return all;
  }

  #sort(): void {
    this.#scanned = 0;
    if (this.#recent.length === 0) return;
    // Sorting everything again is cheap, because the engine's sort detects the already sorted part and merges the rest into
    // it.
    this.#sorted = [...this.#sorted, ...this.#recent].sort((a, b) => (a.key < b.key ? -1 : 1));
    this.#recent = [];
  }
}

/** The records from `first` on whose keys begin with `prefix`. `records` are sorted by the code units of their keys. */
export function sortedUnder(records: readonly KeyRecord[], prefix: string, first = 0): KeyRecord[] {
  let from = first;
  for (let end = records.length; from < end;) {
    const middle = (from + end) >>> 1;
    if (records[middle]!.key < prefix) from = middle + 1;
    else end = middle;
  }
  let end = from;
  for (let after = records.length; end < after;) {
    const middle = (end + after) >>> 1;
    if (records[middle]!.key.startsWith(prefix)) end = middle + 1;
    else after = middle;
  }
  return records.slice(from, end);
}
