import { compareBytes, encodeKey, endOfPrefix, keyAfter } from "../keys/keys.ts";
import type { StoredKey } from "../keys/stored-key.ts";
import { SPAN_ROWS } from "../tables/key-blocks.ts";
import type { ReadAhead } from "./read-ahead.ts";
import type { Scan } from "./scan.ts";

/**
 * A snapshot of the keys under a prefix. Each iteration starts at the beginning (`after` is null), or after a key or name
 * that an earlier iteration yielded. An iterator yields null after a step without results, so that its caller can pause. A
 * caller that stops early must call `return`.
 */
export interface KeyList {
  /**
   * Yields the keys with their values. With `asViews`, adjacent values share one buffer. That is faster, but retaining one
   * value keeps the others in memory too.
   */
  rows(after: string | null, asViews?: boolean): Generator<StoredKey | null, void>;
  /**
   * Yields the distinct names, as in a directory listing: each key is truncated after the first separator that follows the
   * prefix (`nameOf`).
   */
  names(separator: string, after: string | null): Generator<string | null, void>;
  /** Declares that keys and names up to `key` will not be read again. */
  releaseUpTo(key: string): void;
  /** Closes the list. Must be called, because until then the store keeps the old state of each key that changes. */
  close(): void;
}

/**
 * Sizes the pages of a directory-style listing: the next page reads this many rows for each name on the previous page. Pages
 * thus stay small if most keys collapse into a few names, whose remaining keys are skipped.
 */
const ROWS_PER_NAME = 8;

/** The key up to and including the first separator after the prefix; the whole key if there is none. */
export function nameOf(key: string, prefix: string, separator: string): string {
  const at = separator === "" ? -1 : key.indexOf(separator, prefix.length);
  return at < 0 ? key : key.slice(0, at + separator.length);
}

export function rowsOf(
  scan: Scan,
  readAhead: ReadAhead,
  after: string | null,
  asViews = false,
): Generator<StoredKey | null, void> {
  return readAhead.rows(scan, after === null ? scan.first : keyAfter(encodeKey(after)), asViews);
}

/**
 * Yields the distinct names under the scan's prefix, as in a directory listing: `a/1` and `a/2` both give `a/`. After
 * finding a name, the scan jumps past its other keys, so the cost grows with the number of names and not of keys.
 */
export function* namesOf(
  scan: Scan,
  separator: string,
  after: string | null,
): Generator<string | null, void> {
  const { prefix } = scan;
  const past = (name: string): Uint8Array =>
    separator !== "" && name.includes(separator, prefix.length)
      ? endOfPrefix(encodeKey(name))
      : keyAfter(encodeKey(name));
  let last = after;
  let from = after === null ? scan.first : past(after);
  for (let rows = separator === "" ? SPAN_ROWS : ROWS_PER_NAME; ;) {
    const page = scan.page(from, rows);
    if (page === null) return;
    let names = 0;
    for (const { key } of page.states) {
      const name = nameOf(key, prefix, separator);
      if (name === last) continue;
      last = name;
      names++;
      yield name;
    }
    from = last === null || compareBytes(past(last), page.end) < 0 ? page.end : past(last);
    rows = Math.min(SPAN_ROWS, names === 0 ? 2 * rows : ROWS_PER_NAME * names);
    yield null;
  }
}

/** Yields the items of a list that has a single reader, and then closes the list. */
export function* readOnce<Item>(
  list: KeyList,
  items: Iterable<Item | null>,
  keyOf: (item: Item) => string,
): Generator<Item, void> {
  try {
    let last: string | null = null;
    for (const item of items) {
      if (item !== null) {
        last = keyOf(item);
        yield item;
      } else if (last !== null) list.releaseUpTo(last);
    }
  } finally {
    list.close();
  }
}
