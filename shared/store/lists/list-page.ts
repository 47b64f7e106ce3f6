import type { KeyState } from "../keys/key-state.ts";
import type { KeyPlace } from "../keys/keys.ts";
import { compareBytes, compareKeys, encodeKey, endOfPrefix, keyAfter } from "../keys/keys.ts";
import type { StoredKey } from "../keys/stored-key.ts";
import type { Selection } from "../memory/dirty-keys.ts";
import type { KeyCache } from "../memory/key-cache.ts";
import type { KeyRecord } from "../memory/key-record.ts";
import type { Span } from "../tables/key-blocks.ts";
import { SPAN_ROWS } from "../tables/key-blocks.ts";
import type { KeysAhead, ReadAhead } from "./read-ahead.ts";
import type { Scan } from "./scan.ts";

/** Reads one page of a list, in either direction. */

/** A page ends with the row that brings its values to this size. */
const PAGE_VALUE_BYTES = 4 << 20;

/** Without these code units, a text compares with any other in UTF-16 as it does in UTF-8. */
const HIGH_UNIT = /[\ud800-\uffff]/;

const encoder = new TextEncoder();

export interface PageRequest {
  /** The maximum number of rows. */
  readonly size: number;
  /** The page begins after this text, or before it in reverse. It need not be a valid key, nor begin with the prefix. */
  readonly after: string | null;
  readonly isReverse: boolean;
}

/** Yields a page's rows, and null where the caller may pause. Ends with whether more keys follow the page. */
export type PageRows = Generator<StoredKey | boolean | null, void>;

export interface PageStates {
  readonly states: KeyState[];
  readonly hasMore: boolean;
}

/** Returns the keys that a page may have. The span is empty if `from` is not before `end`. Throws like `encodeKey`. */
export function spanOfPage(prefix: string, { after, isReverse }: PageRequest): Span {
  const from = encodeKey(prefix, true);
  const end = endOfPrefix(from);
  if (after === null) return { from, end };
  const bytes = encoder.encode(after);
  if (isReverse) return { from, end: compareBytes(bytes, end) < 0 ? bytes : end };
  return { from: compareBytes(bytes, from) < 0 ? from : keyAfter(bytes), end };
}

/**
 * Returns the dirty keys that a page can reach, in byte order. A page looks at `size + 1` present keys at most, so it never
 * reads past that many present dirty keys. Sorting and copying all dirty keys would cost many times as much as a small page.
 */
export function dirtyOfPage(
  cache: KeyCache,
  prefix: string,
  span: Span,
  { size, after, isReverse }: PageRequest,
  isPresent: (record: KeyRecord) => boolean,
): KeyRecord[] {
  const from = placeOf(span.from);
  const end = placeOf(span.end);
  const isInSpan = (record: KeyRecord) => compareKeys(record, from) >= 0 && compareKeys(record, end) < 0;
  const select: Selection = (sorted, isCurrent) => {
    const near: KeyRecord[] = [];
    let present = 0;
    for (let at = startIn(sorted, after, isReverse); sorted[at] !== undefined; at += isReverse ? -1 : 1) {
      const record = sorted[at]!;
      if (!isInSpan(record) || isCurrent?.(record) === false) continue;
      near.push(record);
      // The records are sorted by UTF-16 and pages by UTF-8, so stop only at a key on which the two orders agree.
      if (isPresent(record) && ++present > size && !HIGH_UNIT.test(record.key.slice(prefix.length))) break;
    }
    return near;
  };
  const found = cache.dirtyInAnyOrder(prefix, select).filter(isInSpan).sort(compareKeys);
  if (isReverse) found.reverse();
  let present = 0;
  const last = found.findIndex((record) => isPresent(record) && ++present > size);
  if (last >= 0) found.length = last + 1;
  return isReverse ? found.reverse() : found;
}

/** Returns a position in records sorted by code units, from which a walk meets every key that follows `after` in the page. */
function startIn(sorted: readonly KeyRecord[], after: string | null, isReverse: boolean): number {
  if (after === null) return isReverse ? sorted.length - 1 : 0;
  const [head = ""] = after.split(HIGH_UNIT, 1);
  // If `after` has a high code unit, any key that starts like it may precede it in UTF-8. A reverse walk starts behind them all.
  const isBefore = (key: string) => key < head || (isReverse && head !== after && key.startsWith(head));
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle]!.key)) low = middle + 1;
    else high = middle;
  }
  return isReverse ? low - 1 : low;
}

function placeOf(keys: Uint8Array): KeyPlace {
  return { keys, keyOffset: 0, keyLength: keys.length };
}

/** Reads the page from `scan`, and closes the scan. `openScan` opens another, which also has the keys of later pages. */
export function* pageRows(
  scan: Scan,
  readAhead: ReadAhead,
  span: Span,
  request: PageRequest,
  openScan: () => Scan,
): PageRows {
  const walk = request.isReverse ? backwards : forwards;
  const positionAfter = (key: string | null): string => JSON.stringify([scan.prefix, request.isReverse, key]);
  const openAhead = (): KeysAhead => {
    const ahead = openScan();
    return { scan: ahead, parts: walk(ahead, span, SPAN_ROWS) };
  };
  const cursor = readAhead.cursors.take(positionAfter(request.after));
  let next: string | null = null;
  try {
    const { states, hasMore } = yield* keysOfPage(walk(scan, span, request.size + 1), request.size);
    yield* readAhead.pageRows(scan, states, cursor, openAhead);
    if (hasMore) next = positionAfter(states.at(-1)!.key);
  } finally {
    readAhead.cursors.release(cursor, next);
    scan.close();
  }
  yield next !== null;
}

/** Yields null where the caller may pause, and then the page's keys without their values. Closes the scan. */
export function* pageStates(
  scan: Scan,
  span: Span,
  { size, isReverse }: PageRequest,
): Generator<PageStates | null, void> {
  let found: PageStates;
  try {
    found = yield* keysOfPage((isReverse ? backwards : forwards)(scan, span, size + 1), size);
  } finally {
    scan.close();
  }
  yield found;
}

function* keysOfPage(parts: Iterable<readonly KeyState[]>, size: number): Generator<null, PageStates> {
  const states: KeyState[] = [];
  let bytes = 0;
  for (const part of parts) {
    for (const state of part) {
      if (states.length === size || bytes >= PAGE_VALUE_BYTES) return { states, hasMore: true };
      bytes += state.valueLength;
      states.push(state);
    }
    yield null;
  }
  return { states, hasMore: false };
}

/** Yields the span's keys in parts. The first has about `wanted` rows, and the later ones grow. */
function* forwards(scan: Scan, { from, end }: Span, wanted: number): Generator<readonly KeyState[], void> {
  for (let start = from, rows = wanted; ; rows *= 2) {
    const part = scan.page(start, Math.min(rows, SPAN_ROWS), end);
    if (part === null) return;
    yield part.states;
    start = part.end;
  }
}

/** Like `forwards`, from the last key. The table is only read forwards, so each part is read whole and then reversed. */
function* backwards(scan: Scan, span: Span, wanted: number): Generator<readonly KeyState[], void> {
  for (let { end } = span, rows = wanted; compareBytes(span.from, end) < 0; rows *= 2) {
    const from = scan.startOfLast({ from: span.from, end }, Math.min(rows, SPAN_ROWS));
    const states: KeyState[] = [];
    for (const part of forwards(scan, { from, end }, SPAN_ROWS)) {
      states.push(...part);
      yield [];
    }
    yield states.reverse();
    end = from;
  }
}
