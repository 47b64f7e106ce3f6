import { valueEntry } from "../keys/key-extra.ts";
import type { KeyState, KeyValue } from "../keys/key-state.ts";

const MAX_WAITING = 64;

/**
 * What a page leaves for the next page of the same client. Values are found by their place in the log, whose content never
 * changes. Each page reads its keys' states afresh, so a write needs to invalidate nothing.
 */
export class PageCursor {
  /** Identifies the request for the next page. */
  position = "";
  /** The size of the pages so far. */
  servedBytes = 0;
  /** Whether a page has read far more from the log than it returned. */
  isCostly = false;
  /** The memory that is reserved for the values. */
  bytes = 0;
  /** How many more rows the values were read for. */
  rowsAhead = 0;
  /** When the last page began, and when values were last read ahead, by the count of all pages. */
  usedAt = 0;
  filledAt = 0;
  /** Values by entry and offset. */
  readonly #values = new Map<number, Map<number, Uint8Array>>();

  keep(state: KeyState, value: Uint8Array): void {
    this.#values.getOrInsertComputed(valueEntry(state), () => new Map()).set(state.valueOffset, value);
  }

  /** Adds the value if it was read ahead. It is copied, or a slow response would hold all the values in memory. */
  withValue(state: KeyState): KeyState | KeyValue {
    const value = this.#values.get(valueEntry(state))?.get(state.valueOffset);
    return value?.length === state.valueLength ? { ...state, value: value.slice() } : state;
  }

  dropValues(): void {
    this.#values.clear();
    this.bytes = 0;
    this.rowsAhead = 0;
  }
}

/** The cursors of a store. Each is either reading, and then belongs to one page, or waiting, and may then be dropped. */
export class PageCursors {
  readonly #reading = new Set<PageCursor>();
  /** The oldest comes first. */
  #waiting: PageCursor[] = [];
  #pages = 0;

  get bytes(): number {
    let bytes = 0;
    for (const cursor of this.#reading) bytes += cursor.bytes;
    for (const cursor of this.#waiting) bytes += cursor.bytes;
    return bytes;
  }

  /** Returns a cursor that waits at `position`, or a new one. The caller must call `release`. */
  take(position: string): PageCursor {
    const at = this.#waiting.findLastIndex((cursor) => cursor.position === position);
    const cursor = at < 0 ? new PageCursor() : this.#waiting.splice(at, 1)[0]!;
    cursor.usedAt = ++this.#pages;
    cursor.filledAt ||= cursor.usedAt;
    this.#reading.add(cursor);
    return cursor;
  }

  /** `next` is the position of the next page, or null if there is none. */
  release(cursor: PageCursor, next: string | null): void {
    this.#reading.delete(cursor);
    if (next === null || !cursor.isCostly) return;
    cursor.position = next;
    if (this.#waiting.push(cursor) > MAX_WAITING) this.#waiting.shift();
  }

  /**
   * Empties `cursor`, and returns its share of `maxBytes`, up to `wanted`. If memory is short, cursors that have not moved
   * since it was last filled count as abandoned, and lose their values.
   */
  makeRoom(cursor: PageCursor, wanted: number, maxBytes: number): number {
    cursor.dropValues();
    const isShort = this.bytes + wanted > maxBytes;
    let active = [...this.#reading].filter(({ isCostly }) => isCostly).length;
    for (const other of this.#waiting) {
      if (other.usedAt < cursor.filledAt) {
        if (isShort) other.dropValues();
      } else if (other.bytes > 0) active++;
    }
    cursor.filledAt = cursor.usedAt;
    return Math.min(wanted, maxBytes / active, maxBytes - this.bytes);
  }

  dropWaiting(): void {
    this.#waiting = [];
  }
}
