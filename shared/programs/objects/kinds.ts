import { fromBase64 } from "../../util/base64.ts";
import { joinBytes } from "../../util/join-bytes.ts";
import { NativeDate, prototypeOf } from "../../util/prototype-of.ts";

/**
 * The kinds of JavaScript objects that a state may contain. Each is represented as a flat list of items. These numbers are
 * persisted, so they must never change.
 */
export const FIELDS = 0;
export const BARE_FIELDS = 1;
export const ARRAY = 2;
export const MAP = 3;
export const SET = 4;
export const DATE = 5;
export const BYTES = 6;

export type Kind = 0 | 1 | 2 | 3 | 4 | 5 | 6;

export const PROTOTYPES: readonly (object | null)[] = [
  Object.prototype,
  null,
  Array.prototype,
  Map.prototype,
  Set.prototype,
  NativeDate.prototype,
  Uint8Array.prototype,
];

/** A Uint8Array is split into chunks of this size, so that changing a few bytes logs only one chunk. */
const CHUNK_BYTES = 384;

const ODD_ARRAY = "an array with holes or with names";

type Fields = Record<string, unknown>;

/**
 * Returns the value's kind, or a text that says why it is not plain data. An instance of a subclass is refused, because it
 * would be restored without its class. A hidden field cannot be stored either, but release 0.4 accepted it, so it is only
 * passed to `onHidden`. That includes a symbol on a collection that `isStored` already.
 */
export function kindOf(value: object, isStored: boolean, onHidden: (field: string) => void): Kind | string {
  const kind = PROTOTYPES.indexOf(prototypeOf(value)) as Kind | -1;
  if (kind === -1) return `an object of class ${value.constructor?.name}`;
  // The fields of a Uint8Array are dropped unseen, because listing them creates a string for every byte.
  if (kind === BYTES) return kind;
  let names = Reflect.ownKeys(value);
  if (kind === ARRAY) {
    // An array's property names are ordered: indexes, then `length`, then any extra names.
    const { length } = value as unknown[];
    if (names[length] !== "length") return ODD_ARRAY;
    names = names.slice(length + 1);
  }
  for (const name of names) {
    if (typeof name === "symbol") {
      if (!isStored || kind < ARRAY) return "an object with a symbol as a name";
      onHidden("a symbol as a name");
      continue;
    }
    // Ignore the own property `constructor`, which fake timers add to each Date.
    if (name === "constructor" && value.constructor === NativeDate) continue;
    const { get, set, enumerable } = Object.getOwnPropertyDescriptor(value, name)!;
    if (!enumerable) onHidden(`a field that is not enumerable, ${name}`);
    else if (kind === ARRAY) return ODD_ARRAY;
    else if (kind > ARRAY) return `a ${value.constructor.name} with a field, ${name}`;
    else if (get) return `an object with a getter, ${name}`;
    else if (set) onHidden(`a setter, ${name}`);
  }
  return kind;
}

/** Flattens a JavaScript object into a list of items. For plain objects and Maps, each key precedes its value. */
export function itemsOf(kind: Kind, live: object): unknown[] {
  const items: unknown[] = [];
  if (kind === FIELDS || kind === BARE_FIELDS) {
    for (const name of Object.keys(live)) items.push(name, (live as Fields)[name]);
  } else if (kind === MAP) {
    for (const [key, value] of live as Map<unknown, unknown>) items.push(key, value);
  } else if (kind === DATE) {
    items.push((live as Date).getTime());
  } else if (kind === BYTES) {
    const bytes = live as Uint8Array;
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
      items.push(bytes.subarray(at, at + CHUNK_BYTES).toBase64());
  } else {
    return [...(live as Iterable<unknown>)];
  }
  return items;
}

function bytesOf(items: readonly unknown[]): Uint8Array {
  return joinBytes(items.map((chunk) => fromBase64(chunk as string)!));
}

/** Creates an object that `fill` can populate with these items. */
export function createEmpty(kind: Kind, items: readonly unknown[]): object {
  if (kind === FIELDS) return {};
  if (kind === BARE_FIELDS) return Object.create(null);
  // Start from a copy of the items, which `fill` overwrites, so that the array has exactly the needed capacity. An array
  // that grows from empty reserves 17 slots, which wastes memory.
  if (kind === ARRAY) return items.slice();
  if (kind === MAP) return new Map();
  if (kind === SET) return new Set();
  if (kind === DATE) return new NativeDate(0);
  return new Uint8Array(bytesOf(items).length);
}

/**
 * Updates `live` in place so that it holds exactly `items`, in order. It removes only the entries that are extra or out of
 * order.
 */
export function fill(kind: Kind, live: object, items: readonly unknown[]): void {
  if (kind === FIELDS || kind === BARE_FIELDS) fillFields(live as Fields, items);
  else if (kind === ARRAY) fillArray(live as unknown[], items);
  else if (kind === MAP) fillMap(live as Map<unknown, unknown>, items);
  else if (kind === SET) fillSet(live as Set<unknown>, items);
  else if (kind === DATE) (live as Date).setTime(items[0] as number);
  else (live as Uint8Array).set(bytesOf(items));
}

/**
 * Calls `remove` for each key that is not the next expected key in `items`. The remaining keys are then a prefix of `items`,
 * so the caller gets the right order by appending the missing keys. `stride` is 2 if `items` alternates keys and values.
 */
function removeMisplaced(
  keys: Iterable<unknown>,
  items: readonly unknown[],
  stride: number,
  remove: (key: unknown) => void,
): void {
  let at = 0;
  for (const key of keys) {
    if (at < items.length && Object.is(key, items[at])) at += stride;
    else remove(key);
  }
}

function fillFields(live: Fields, items: readonly unknown[]): void {
  removeMisplaced(Object.keys(live), items, 2, (name) => delete live[name as string]);
  for (let at = 0; at < items.length; at += 2) {
    const [name, value] = [items[at] as string, items[at + 1]];
    if (name !== "__proto__") live[name] = value;
    // Assigning to `__proto__` would change the prototype.
    else Object.defineProperty(live, name, { value, writable: true, enumerable: true, configurable: true });
  }
}

function fillArray(live: unknown[], items: readonly unknown[]): void {
  for (let at = 0; at < items.length; at++) live[at] = items[at];
  live.length = items.length;
}

function fillMap(live: Map<unknown, unknown>, items: readonly unknown[]): void {
  removeMisplaced(live.keys(), items, 2, (key) => live.delete(key));
  for (let at = 0; at < items.length; at += 2) live.set(items[at], items[at + 1]);
}

function fillSet(live: Set<unknown>, items: readonly unknown[]): void {
  removeMisplaced(live, items, 1, (item) => live.delete(item));
  for (let at = live.size; at < items.length; at++) live.add(items[at]);
}

/** Returns the path segment for the item at position `at`, for error messages. */
export function stepName(kind: Kind, items: readonly unknown[], at: number): string {
  if (kind === ARRAY) return `[${at}]`;
  if (kind === SET) return ` (member ${at + 1} of the set)`;
  if (kind !== MAP) return `.${items[at - 1]}`;
  if (at % 2 === 0) return ` (key ${at / 2 + 1} of the map)`;
  const key = items[at - 1];
  return `.get(${Object(key) === key ? "…" : JSON.stringify(String(key))})`;
}
