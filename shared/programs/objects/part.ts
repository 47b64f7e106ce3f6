import { isSameBytes } from "../../util/same-bytes.ts";
import type { Kind } from "./kinds.ts";
import { ARRAY, BARE_FIELDS, BYTES, DATE, FIELDS, MAP, PROTOTYPES, SET } from "./kinds.ts";

/**
 * The stored form of one JavaScript object in the replicated state. The program never sees a `Part`, only the ordinary
 * object in `live`.
 */
export class Part {
  readonly kind: Kind;
  /**
   * The part's content, as primitives and nested parts. A change replaces the list instead of mutating it, so a snapshot or
   * an undo can keep the old list.
   */
  items: readonly unknown[] = [];
  /** The approximate size of `items` as text, excluding nested parts. */
  bytes = 0;
  /** The JavaScript object that the program sees; null until it is needed. */
  live: object | null = null;
  /** The value of the `Mirror`'s generation counter when `live` was built. If the counter has changed since, `live` is stale. */
  generation = 0;
  /** If `live` is a Uint8Array: a copy of its original bytes, used to detect mutations. */
  decoded: Uint8Array | null = null;
  /**
   * The number of the last traversal of the state that reached this part. `parent` and `position` record the path that the
   * traversal took.
   */
  walk = 0;
  parent: Part | null = null;
  position = 0;

  constructor(kind: Kind) {
    this.kind = kind;
  }
}

/** Whether an item is a Part. All other items are primitives. */
export function isPart(item: unknown): item is Part {
  return typeof item === "object" && item !== null;
}

export function liveOf(item: unknown): unknown {
  return isPart(item) ? item.live : item;
}

/** Returns the path from the root to `part`, as item positions recorded by the last traversal of the state. */
export function pathOf(part: Part): number[] {
  const path: number[] = [];
  for (let one = part; one.parent !== null; one = one.parent) path.push(one.position);
  return path.reverse();
}

/**
 * Estimated memory in bytes, indexed by `Kind`: for a part together with its JavaScript object, and for each item. The
 * estimates assume workerd's four-byte pointers.
 */
const PART_MEMORY = [150, 260, 150, 230, 210, 180, 420] as const;
const ITEM_MEMORY = [8, 16, 8, 16, 20, 8, 16] as const;

/**
 * Estimates a part's memory in bytes. Text counts twice, because a character may take two bytes. A Uint8Array counts three
 * times, because its content is held in `items`, `live` and `decoded`.
 */
export function memoryOf(kind: Kind, { items, bytes }: Pick<Part, "items" | "bytes">): number {
  return PART_MEMORY[kind] + ITEM_MEMORY[kind] * items.length + (kind === BYTES ? 3 : 2) * bytes;
}

/**
 * Up to this length, an array is checked for extra fields (such as `list.note = 1`) by listing its property names. A longer
 * array gets a cheaper check, because the listing would cost several times as much as comparing the elements.
 */
const MAX_LISTED_ELEMENTS = 16;

const encoder = new TextEncoder();

export function sizeOfItems(items: readonly unknown[], from = 0, to = items.length): number {
  let bytes = 0;
  for (let at = from; at < to; at++) {
    const item = items[at];
    if (typeof item === "string")
      bytes += 3 + (/[\u0080-\uffff]/.test(item) ? encoder.encode(item).length : item.length);
    else if (typeof item === "bigint" || typeof item === "number") bytes += 1 + String(item).length;
    else bytes += isPart(item) ? 3 : 5;
  }
  return bytes;
}

/**
 * Whether the part's JavaScript object (`live`) still holds exactly the part's items. The function avoids allocations,
 * because every command calls it for every part.
 */
export function isUnchanged({ kind, items, live, decoded }: Part): boolean {
  if (decoded !== null) return isSameBytes(live as Uint8Array, decoded);
  if (Object.getPrototypeOf(live) !== PROTOTYPES[kind] || !Object.isExtensible(live)) return false;
  if (kind === FIELDS || kind === BARE_FIELDS) return hasFields(live as Record<string, unknown>, items);
  if (kind === ARRAY) return hasElements(live as unknown[], items);
  if (Reflect.ownKeys(live!).length > 0) return false;
  if (kind === DATE) return Object.is((live as Date).getTime(), items[0]);
  const { size } = live as Set<unknown>;
  if (size * (kind === MAP ? 2 : 1) !== items.length) return false;
  let at = 0;
  let isSame = true;
  (live as Map<unknown, unknown>).forEach((value, key) => {
    isSame &&= Object.is(key, liveOf(items[at++])) && (kind === SET || Object.is(value, liveOf(items[at++])));
  });
  return isSame;
}

function hasFields(live: Record<string, unknown>, items: readonly unknown[]): boolean {
  let at = 0;
  for (const name in live) {
    if (name !== items[at] || !Object.is(live[name], liveOf(items[at + 1]))) return false;
    at += 2;
  }
  return (
    at === items.length &&
    2 * Object.getOwnPropertyNames(live).length === at &&
    Object.getOwnPropertySymbols(live).length === 0
  );
}

function hasElements(live: readonly unknown[], items: readonly unknown[]): boolean {
  if (live.length !== items.length) return false;
  for (let at = 0; at < items.length; at++) if (!Object.is(live[at], liveOf(items[at]))) return false;
  if (items.length <= MAX_LISTED_ELEMENTS) return Reflect.ownKeys(live).length === items.length + 1;
  // Detect extra fields on a long array by counting its values. That is cheaper than counting its keys, which creates a
  // string for each index.
  return Object.values(live).length === items.length && Object.getOwnPropertySymbols(live).length === 0;
}
