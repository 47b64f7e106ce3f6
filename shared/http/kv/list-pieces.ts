import type { StoredKey } from "../../store/keys/stored-key.ts";
import type { KeyList } from "../../store/lists/key-list.ts";
import type { StoreReader } from "../context.ts";
import { CHARACTERS_PER_STEP, PIECE_LENGTH, PIECE_STEPS } from "../json-array.ts";
import type { ReadForm } from "./kv-parameters.ts";
import { ListJson } from "./list-json.ts";
import { readMeter } from "./value-reads.ts";

/**
 * The work limit for a list's first chunk. The chunk is sent early at this limit, because a client times out if the response
 * does not begin.
 */
const FIRST_PIECE_STEPS = 16 * PIECE_STEPS;

/** A part of a list's JSON. */
export interface Piece {
  readonly bytes: Uint8Array;
  /** The last key or name encoded so far; null if the list is empty. */
  readonly last: string | null;
  readonly endsList: boolean;
}

/** Encodes a list as pieces of JSON, starting with the key or name that follows `after`. */
export class PieceMaker {
  readonly #store: StoreReader;
  readonly #items: Generator<StoredKey | string | null, void>;
  readonly #json = new ListJson();
  #last: string | null;
  /** The remaining work budget of the list's first chunk, in pacer steps. */
  #stepsLeft: number;

  constructor(store: StoreReader, list: KeyList, form: ReadForm, after: string | null) {
    this.#store = store;
    this.#items = form.type === "keys" ? list.names(form.separator, after) : list.rows(after, true);
    this.#last = after;
    if (after === null) this.#json.ascii("[");
    this.#stepsLeft = after === null ? FIRST_PIECE_STEPS : Number.POSITIVE_INFINITY;
  }

  /**
   * Does one time slice of work on the next chunk. The returned `piece` is null until the chunk is complete. Pass `end` to
   * rebuild a chunk that was evicted from the cache, so that it still fits the following chunk: `end` is its last key or
   * name, or null if it ended the list.
   */
  work(end?: string | null): { readonly piece: Piece | null; readonly steps: number } {
    const stepsRead = readMeter(this.#store);
    const json = this.#json;
    const lengthBefore = json.length;
    let items = 0;
    let steps = 0;
    let endsList = false;
    let isFull = false;
    while (!isFull && steps < PIECE_STEPS) {
      const { done, value } = this.#items.next();
      endsList = done === true;
      if (endsList) json.ascii("]");
      else if (value) this.#add(value);
      steps = ++items + stepsRead() + Math.floor((json.length - lengthBefore) / CHARACTERS_PER_STEP);
      const isLong = json.length >= PIECE_LENGTH || steps > this.#stepsLeft;
      isFull = endsList || (this.#last !== null && (end === undefined ? isLong : this.#last === end));
    }
    this.#stepsLeft -= steps;
    if (!isFull) return { piece: null, steps };
    const piece = { bytes: json.finish(), last: this.#last, endsList };
    this.#stepsLeft = Number.POSITIVE_INFINITY;
    return { piece, steps };
  }

  close(): void {
    this.#items.return();
  }

  #add(item: StoredKey | string): void {
    if (this.#last !== null) this.#json.ascii(",");
    const isName = typeof item === "string";
    if (isName) this.#json.name(item);
    else this.#json.row(item);
    this.#last = isName ? item : item.key;
  }
}
