import { invariant } from "../../errors.ts";
import { BYTES_PER_WORK } from "../../replica/state-machine/work.ts";
import type { Kind } from "./kinds.ts";
import { isPart, memoryOf, Part, sizeOfItems } from "./part.ts";

/**
 * How a change of the state is written, in the log and in a stored state. It is JSON, and no form may get another meaning.
 *
 * An edit is `[kind, base, ...items]`. It makes a part of that kind, or with the kind -1 gives its base a new list. `base`
 * is null, or `[length, ...path]`: the part to which the path's positions lead before the change, and the length that its
 * list must have. An item is one of these:
 *
 *     "text"  5  true  null     itself
 *     {}  {"number":"NaN"}  {"bigint":"5"}     undefined, and other primitives that JSON lacks
 *     [start, length]           `length` items of the base
 *     {"edit":3}                the part that edit 3 of this list makes
 *     {"path":[0,5]}            a part of the state before the change
 *     {"text":[at, head, "middle", tail]}     the text at position `at` of the base, with another middle
 */
export type Edit = [kind: Kind | typeof IN_PLACE, base: Base | null, ...items: WrittenItem[]];

export type Base = [length: number, ...path: number[]];

export type WrittenItem = string | number | boolean | null | [start: number, length: number] | WrittenObject;

interface WrittenObject {
  readonly number?: string;
  readonly bigint?: string;
  readonly edit?: number;
  readonly path?: readonly number[];
  readonly text?: readonly [at: number, head: number, middle: string, tail: number];
}

export const IN_PLACE = -1;

/** A part and its alternative item list. Swapping the two lists applies a change, and swapping again undoes it. */
export interface Swap {
  readonly part: Part;
  items: readonly unknown[];
  bytes: number;
}

/** The result of applying a list of edits: the data to undo them, and their cost. */
export interface AppliedEdits {
  readonly swaps: readonly Swap[];
  /** Upper bounds on how much the edits have increased the state's size and its memory use. */
  readonly addedBytes: number;
  readonly addedMemory: number;
  /** The estimated cost of applying the edits, in the units of state-machine/work.ts. */
  readonly work: number;
}

/**
 * Measuring the size of this many bytes costs one unit of work (state-machine/work.ts). The number is low, because measuring
 * a string is slower than copying it.
 */
const MEASURED_BYTES_PER_WORK = 2;

const FITS = "a change matches the state it is applied to";

export function writePrimitive(value: unknown): WrittenItem {
  if (value === undefined) return {};
  if (typeof value === "bigint") return { bigint: String(value) };
  if (Object.is(value, -0)) return { number: "-0" };
  return typeof value === "number" && !Number.isFinite(value)
    ? { number: String(value) }
    : (value as WrittenItem);
}

/**
 * Decodes edits without modifying any existing `Part`. Creates the new parts, and returns the new item lists for the
 * existing parts. Throws an InvariantViolation if the edits were made for a different state.
 */
export function readEdits(root: Part, edits: readonly Edit[]): AppliedEdits {
  const bases = edits.map(([, base]) => base && findBase(root, base));
  const parts = edits.map(([kind], at) => (kind === IN_PLACE ? bases[at]! : new Part(kind)));
  const swaps: Swap[] = [];
  let addedBytes = 0;
  let addedMemory = 0;
  let work = 0;
  for (const [at, edit] of edits.entries()) {
    const part = parts[at]!;
    const list = readList(edit, bases[at] ?? null, root, parts);
    const { items, bytes } = list;
    const isInPlace = edit[0] === IN_PLACE;
    addedBytes += Math.max(0, bytes - part.bytes);
    addedMemory += Math.max(0, memoryOf(part.kind, list) - (isInPlace ? memoryOf(part.kind, part) : 0));
    work += list.work;
    if (isInPlace) swaps.push({ part, items, bytes });
    else Object.assign(part, { items, bytes });
  }
  return { swaps, addedBytes, addedMemory, work };
}

function findBase(root: Part, [length, ...path]: Base): Part {
  const base = find(root, path);
  invariant(
    base.items.length === length,
    FITS,
    () => `${path} has ${base.items.length} items, not ${length}`,
  );
  return base;
}

function find(root: Part, path: readonly number[]): Part {
  let part = root;
  for (const position of path) {
    const item = part.items[position];
    invariant(isPart(item), FITS, () => `there is no object at ${path}`);
    part = item as Part;
  }
  return part;
}

function readList(
  edit: Edit,
  base: Part | null,
  root: Part,
  parts: readonly Part[],
): Omit<Swap, "part"> & { work: number } {
  const old = base?.items ?? [];
  const items: unknown[] = [];
  /**
   * The end of the last range copied from the old list. It avoids measuring a long list again: the new size starts as the
   * old size, and only the items that are skipped, repeated or added are measured.
   */
  let copiedTo = 0;
  let bytes = base?.bytes ?? 0;
  let work = 0;
  const measure = (list: readonly unknown[], from?: number, to?: number): number => {
    const size = sizeOfItems(list, from, to);
    work += size / MEASURED_BYTES_PER_WORK;
    return size;
  };
  const countRun = (start: number, end: number): void => {
    bytes += measure(old, start, Math.min(copiedTo, end)) - measure(old, copiedTo, start);
    copiedTo = Math.max(copiedTo, end);
  };
  for (let at = 2; at < edit.length; at++) {
    const written = edit[at] as WrittenItem;
    if (Array.isArray(written)) {
      const [start, length] = written;
      for (let from = start; from < start + length; from++) items.push(old[from]);
      countRun(start, start + length);
      continue;
    }
    const item = readItem(written, old, root, parts);
    items.push(item);
    const text = (written as WrittenObject | null)?.text;
    if (text === undefined) {
      bytes += measure(items, items.length - 1);
      continue;
    }
    const [from, head, , tail] = text;
    // Update the size by measuring only the string's replaced middle. Include one extra character on each side, because the
    // edit may split a surrogate pair, whose halves would be measured with the wrong UTF-8 size.
    const middleOf = (whole: string) => [whole.slice(Math.max(0, head - 1), whole.length - tail + 1)];
    countRun(from, from + 1);
    bytes += measure(middleOf(item as string)) - measure(middleOf(old[from] as string));
    work += (item as string).length / BYTES_PER_WORK;
  }
  bytes -= measure(old, copiedTo);
  // Copy the list with `slice` to save memory: an array that was grown item by item has spare capacity, and the copy has
  // none.
  return { items: items.slice(), bytes, work: Math.ceil(work) + items.length };
}

function readItem(
  written: WrittenItem,
  old: readonly unknown[],
  root: Part,
  parts: readonly Part[],
): unknown {
  if (typeof written !== "object" || written === null) return written;
  const { edit, path, text, number, bigint } = written as WrittenObject;
  if (edit !== undefined) return parts[edit];
  if (path !== undefined) return find(root, path);
  if (number !== undefined) return Number(number);
  if (bigint !== undefined) return BigInt(bigint);
  if (text === undefined) return undefined;
  const [at, head, middle, tail] = text;
  const before = old[at] as string;
  invariant(
    typeof before === "string" && before.length >= head + tail,
    FITS,
    () => `there is no such text at ${at}`,
  );
  // `join` creates a flat string. Concatenated slices would keep the old string from being garbage collected.
  return [before.slice(0, head), middle, before.slice(before.length - tail)].join("");
}
