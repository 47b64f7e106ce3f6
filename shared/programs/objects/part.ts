import type { Kind } from "./kinds.ts";
import { ARRAY, BARE_FIELDS, BYTES, DATE, FIELDS, MAP, PROTOTYPES, SET } from "./kinds.ts";

/** One object of the replicated state. The program never sees a part. It gets the part's live object. */
export class Part {
  readonly kind: Kind;
  /** Primitives and parts. A change replaces the list, so a snapshot or an undo can keep the old one. */
  items: readonly unknown[] = [];
  /** The approximate size of `items` as text, excluding nested parts. */
  bytes = 0;
  /** The JavaScript object that the program sees; null until it is needed. */
  live: object | null = null;
  /** The mirror's generation when `live` was built. */
  generation = 0;
  /** For a live Uint8Array: its items, decoded. */
  decoded: Uint8Array | null = null;
  /** The number of the last walk that reached this part. `parent` and `position` record that walk's path. */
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

/** The positions that lead from the root to a part, as the last walk has found them. */
export function pathOf(part: Part): number[] {
  const path: number[] = [];
  for (let one = part; one.parent !== null; one = one.parent) path.push(one.position);
  return path.reverse();
}

/** The memory in bytes of a part with its live object, and of each item, indexed by kind. Pointers in workerd have four bytes. */
const PART_MEMORY = [150, 260, 150, 230, 210, 180, 420] as const;
const ITEM_MEMORY = [8, 16, 8, 16, 20, 8, 16] as const;

/** Estimates a part's memory in bytes. A character may take two bytes, and a Uint8Array's content is held three times. */
export function memoryOf(kind: Kind, { items, bytes }: Pick<Part, "items" | "bytes">): number {
  return PART_MEMORY[kind] + ITEM_MEMORY[kind] * items.length + (kind === BYTES ? 3 : 2) * bytes;
}

/** Listing the names of a longer array at every call would cost several times the rest of the comparison. */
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
 * Whether the live object has the part's items and nothing else. Every command asks this of every object, so it
 * allocates next to nothing.
 */
export function isUnchanged({ kind, items, live, decoded }: Part): boolean {
  if (decoded !== null) return hasBytes(live as Uint8Array, decoded);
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
  // Unlike `Object.keys`, `Object.values` creates no string for each index.
  return Object.values(live).length === items.length && Object.getOwnPropertySymbols(live).length === 0;
}

function hasBytes(live: Uint8Array, decoded: Uint8Array): boolean {
  if (live.length !== decoded.length) return false;
  for (let at = 0; at < live.length; at++) if (live[at] !== decoded[at]) return false;
  return true;
}
