import type { Edit, WrittenItem } from "./edits.ts";
import { IN_PLACE, writePrimitive } from "./edits.ts";
import type { Kind } from "./kinds.ts";
import { BYTES, itemsOf, kindOf, stepName } from "./kinds.ts";
import { liveOf, Part, pathOf } from "./part.ts";
import { runsOf } from "./runs.ts";

/** The maximum nesting depth, as for a stored state (state-writer.ts). It also bounds the length of paths. */
export const MAX_DEPTH = 500;
/** A string of at least this length is written as a diff against the string that it replaces. */
const LONG_TEXT = 256;

/** A JavaScript object of the state that is queued to be encoded as an edit. */
interface Job {
  readonly live: object;
  /**
   * The stored `Part` that `live` was built from, or that `live` replaces. The edit encodes only the differences from this
   * part.
   */
  readonly base: Part | null;
  readonly isInPlace: boolean;
  readonly depth: number;
  /** Returns the path of `live` within the state, for error messages. */
  readonly place: () => string;
}

/** Something in the state that edits cannot hold. It is no error, because release 0.4 accepted it. */
export interface Loss {
  /** The path within the state. */
  readonly place: string;
  readonly cause: string;
}

/** Encodes a handler's mutations of the state's JavaScript objects as edits (edits.ts). */
export class EditWriter {
  /** What the edits of `write` omit. */
  readonly losses: Loss[] = [];
  readonly #partOf: (live: object) => Part | undefined;
  readonly #jobs: Job[] = [];
  /** For each new JavaScript object, the index of the edit that creates it. */
  readonly #numbers = new Map<object, number>();

  /**
   * `partOf` returns the stored `Part` of a JavaScript object, if the last traversal of the state reached that part. Any
   * other object counts as new.
   */
  constructor(partOf: (live: object) => Part | undefined) {
    this.#partOf = partOf;
  }

  /**
   * Returns the edits for the changed parts. `all` lists every part of the state. Throws a TypeError with the path of the
   * first value that is not plain data.
   */
  write(changed: readonly Part[], all: readonly Part[]): Edit[] {
    for (const part of changed) {
      const depth = pathOf(part).length;
      this.#jobs.push({ live: part.live!, base: part, isInPlace: true, depth, place: () => placeOf(part) });
    }
    const edits: Edit[] = [];
    // `#jobs` grows during this loop, because encoding an object queues the new objects inside it.
    for (const job of this.#jobs) edits.push(this.#editOf(job));
    this.#findSharedBytes(all);
    return edits;
  }

  /**
   * Records a loss if two Uint8Arrays overlap. Each is stored separately, so a write through one is no longer visible through
   * the other.
   */
  #findSharedBytes(all: readonly Part[]): void {
    const places = new Map<Uint8Array, () => string>();
    for (const { live, isInPlace, place } of this.#jobs)
      if (!isInPlace && live instanceof Uint8Array) places.set(live, place);
    if (places.size === 0) return;
    for (const part of all) if (part.kind === BYTES) places.set(part.live as Uint8Array, () => placeOf(part));
    const [one, other] = findOverlap(places.keys())?.map((view) => places.get(view)!()) ?? [];
    if (other !== undefined)
      this.losses.push({ place: other, cause: `shares its bytes with ${one}, and gets a copy: use slice()` });
  }

  #editOf(job: Job): Edit {
    const { live, isInPlace, depth, place } = job;
    const onHidden = (field: string): void =>
      void this.losses.push({
        place: place(),
        cause: `has ${field}, which is dropped: use an ordinary field`,
      });
    const kind =
      depth > MAX_DEPTH + 1 ? `more than ${MAX_DEPTH} levels deep` : kindOf(live, isInPlace, onHidden);
    if (typeof kind === "string") throw new TypeError(`${place()} is ${kind}`);
    const base = job.base?.kind === kind ? job.base : null;
    if (isInPlace && base === null)
      throw new TypeError(`${place()} is an object whose prototype was changed`);
    const before = base?.items ?? [];
    const values = itemsOf(kind, live);
    const after = values.map((value, at) => this.#itemOf(value, before[at]));
    const edit: Edit = [isInPlace ? IN_PLACE : kind, base && [before.length, ...pathOf(base)]];
    if (base === null) {
      for (let at = 0; at < after.length; at++) edit.push(this.#write(job, kind, after, at, undefined));
      return edit;
    }
    let at = 0;
    let replaced = 0;
    for (const { start, length } of runsOf(before, after)) {
      if (start >= 0) edit.push([start, length]);
      else
        edit.push(
          writeText(after[at], before, replaced) ?? this.#write(job, kind, after, at, before[replaced]),
        );
      at += length;
      replaced = start >= 0 ? start + length : replaced + 1;
    }
    return edit;
  }

  /**
   * Returns the `Part` for a JavaScript object that is already in the state, and any other value unchanged. `likely` is the
   * item that was at this position before, and is tried first.
   */
  #itemOf(value: unknown, likely: unknown): unknown {
    if (typeof value !== "object" || value === null) return value;
    return liveOf(likely) === value ? likely : (this.#partOf(value) ?? value);
  }

  #write(job: Job, kind: Kind, items: readonly unknown[], at: number, replaced: unknown): WrittenItem {
    const item = items[at];
    if (item instanceof Part) return { path: pathOf(item) };
    const place = () => (job.depth === 0 ? "state" : job.place() + stepName(kind, items, at));
    if (typeof item === "function" || typeof item === "symbol")
      throw new TypeError(`${place()} is a ${typeof item}`);
    if (typeof item !== "object" || item === null) return writePrimitive(item);
    let edit = this.#numbers.get(item);
    if (edit === undefined) {
      // Encode a new object relative to the one that it replaces, as in `state.list = state.list.filter(…)`.
      const base = replaced instanceof Part ? replaced : null;
      edit = this.#jobs.push({ live: item, base, isInPlace: false, depth: job.depth + 1, place }) - 1;
      this.#numbers.set(item, edit);
    }
    return { edit };
  }
}

/**
 * Returns a part's path for error messages, such as `state.seats[3]`. The root part adds no segment, because it is only a
 * wrapper around the state.
 */
export function placeOf(part: Part): string {
  let place = "";
  for (let one = part; one.parent?.parent; one = one.parent)
    place = stepName(one.parent.kind, one.parent.items, one.position) + place;
  return `state${place}`;
}

/** Encodes a long string as a diff. Returns undefined unless the item is a long string that replaces a string. */
function writeText(text: unknown, before: readonly unknown[], at: number): WrittenItem | undefined {
  const old = before[at];
  if (typeof text !== "string" || typeof old !== "string" || text.length < LONG_TEXT) return undefined;
  const shared = Math.min(text.length, old.length);
  let head = 0;
  while (head < shared && text.charCodeAt(head) === old.charCodeAt(head)) head++;
  let tail = 0;
  while (
    head + tail < shared &&
    text.charCodeAt(text.length - 1 - tail) === old.charCodeAt(old.length - 1 - tail)
  )
    tail++;
  return { text: [at, head, text.slice(head, text.length - tail), tail] };
}

/** Returns two views that overlap, or null if there are none. */
function findOverlap(views: Iterable<Uint8Array>): [Uint8Array, Uint8Array] | null {
  const lastOf = new Map<ArrayBufferLike, Uint8Array>();
  for (const view of [...views].sort((one, other) => one.byteOffset - other.byteOffset)) {
    if (view.length === 0) continue;
    const last = lastOf.get(view.buffer);
    if (last !== undefined && view.byteOffset < last.byteOffset + last.length) return [last, view];
    lastOf.set(view.buffer, view);
  }
  return null;
}
