/**
 * A range of `length` items copied from the old list, beginning at `start`. A `start` of -1 means one new item, which is
 * encoded in full.
 */
export interface ListRun {
  readonly start: number;
  readonly length: number;
}

const NEW_ITEM: ListRun = { start: -1, length: 1 };
/**
 * The offsets from the expected position in the old list at which a match is tried first. They cover the usual small
 * insertions and removals. A Map entry takes two items, so removing one or two entries shifts the rest by 2 or 4.
 */
const OFFSETS = [0, 1, 2, 4, -1, -2];
/** A match of this length ends the search. */
const LONG_MATCH = 6;
/** The number of linear searches before an index of the list is built. For more searches, the index is faster. */
const PLAIN_SEARCHES = 8;

/** Encodes `after` as ranges copied from `before`, plus new items. Greedy, in linear time. */
export function runsOf(before: readonly unknown[], after: readonly unknown[]): ListRun[] {
  const runs: ListRun[] = [];
  const find = finder(before);
  let expected = 0;
  for (let at = 0; at < after.length;) {
    let best: ListRun = { start: -1, length: 0 };
    const attempt = (start: number): void => {
      const length = start < 0 ? 0 : matchLength(before, start, after, at);
      if (length > best.length) best = { start, length };
    };
    const isDone = () => best.length >= LONG_MATCH || at + best.length === after.length;
    for (const offset of OFFSETS) if (!isDone()) attempt(expected + offset);
    // Try a common suffix of the two lists.
    if (!isDone()) attempt(before.length - (after.length - at));
    if (!isDone()) attempt(find(after[at]));
    const run = best.length >= (isCheap(after[at]) ? 3 : 1) ? best : NEW_ITEM;
    runs.push(run);
    at += run.length;
    expected = run === NEW_ITEM ? expected + 1 : run.start + run.length;
  }
  return runs;
}

function matchLength(
  before: readonly unknown[],
  start: number,
  after: readonly unknown[],
  at: number,
): number {
  const limit = Math.min(before.length - start, after.length - at);
  let length = 0;
  while (length < limit && Object.is(before[start + length], after[at + length])) length++;
  return length;
}

/** Whether encoding an item in full is shorter than referring to its position in the old list. */
function isCheap(item: unknown): boolean {
  return typeof item === "string" ? item.length < 10 : typeof item !== "object" || item === null;
}

/** Returns a function that gives an item's first position, or -1. */
function finder(items: readonly unknown[]): (item: unknown) => number {
  let searches = 0;
  let index: Map<unknown, number> | undefined;
  return (item) => {
    if (++searches <= PLAIN_SEARCHES) return items.indexOf(item);
    if (index === undefined) {
      index = new Map();
      for (let at = items.length - 1; at >= 0; at--) index.set(items[at], at);
    }
    return index.get(item) ?? -1;
  };
}
