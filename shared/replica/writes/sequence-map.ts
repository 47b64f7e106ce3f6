import { invariant } from "../../errors.ts";

const MIN_CAPACITY = 64;
/** An empty table up to this size is not shrunk, because more items will follow. */
const MAX_KEPT = 4096;
/** The multiplier for Fibonacci hashing: about 2^32 divided by the golden ratio. */
const GOLDEN_RATIO = 0x9e3779b1;
/** Marks an empty bucket. It cannot be mistaken for a key, because sequence numbers are never negative. */
const FREE = -1;

/**
 * A hash table with open addressing, keyed by sequence numbers that mostly leave in the order in which they came.
 * Consecutive numbers get distant buckets. As neighbours they would form one long cluster, which every removal would
 * have to scan.
 *
 * A Map is too slow for tens of thousands of changes a second. It replaces its table every few dozen changes, and each
 * old table points to the next. Once one is in the garbage collector's old generation, all later ones are promoted too,
 * with their values.
 */
export class SequenceMap<Value> {
  #sequences = freeSequences(MIN_CAPACITY);
  #values: (Value | undefined)[] = freeValues(MIN_CAPACITY);
  #mask = MIN_CAPACITY - 1;
  #size = 0;
  /** A lower bound for the sequence numbers in the table. */
  #floor = 0;

  get size(): number {
    return this.#size;
  }

  get(sequence: number): Value | undefined {
    return this.#values[this.#placeOf(sequence)];
  }

  has(sequence: number): boolean {
    return this.#sequences[this.#placeOf(sequence)] === sequence;
  }

  set(sequence: number, value: Value): void {
    invariant(sequence >= 0, "sequences are not negative", () => String(sequence));
    let place = this.#placeOf(sequence);
    if (this.#sequences[place] !== sequence) {
      if (this.#size === 0 || sequence < this.#floor) this.#floor = sequence;
      if (2 * ++this.#size > this.#sequences.length) {
        this.#resize(2 * this.#sequences.length);
        place = this.#placeOf(sequence);
      }
      this.#sequences[place] = sequence;
    }
    this.#values[place] = value;
  }

  /** Removes the sequence and returns its value. */
  take(sequence: number): Value | undefined {
    let place = this.#placeOf(sequence);
    const value = this.#values[place];
    if (this.#sequences[place] !== sequence) return undefined;
    this.#size--;
    // Backward-shift deletion: an item that was displaced past the gap moves into it, or lookups would miss it.
    const mask = this.#mask;
    for (let next = (place + 1) & mask; this.#sequences[next] !== FREE; next = (next + 1) & mask) {
      const away = (next - this.#homeOf(this.#sequences[next]!)) & mask;
      if (away < ((next - place) & mask)) continue;
      this.#sequences[place] = this.#sequences[next]!;
      this.#values[place] = this.#values[next];
      place = next;
    }
    this.#sequences[place] = FREE;
    this.#values[place] = undefined;
    // Frees the memory that a burst needed.
    if (this.#size === 0 && this.#sequences.length > MAX_KEPT) this.#resize(MIN_CAPACITY);
    return value;
  }

  /** The lowest sequence that is here; null when there is none. */
  get lowest(): number | null {
    if (this.#size === 0) return null;
    // Items mostly leave in order, so the new lowest number is nearly always just above the previous one. Try a few numbers
    // from there, and scan the whole table only if none is present.
    for (let step = 0; step < MIN_CAPACITY; step++) {
      if (this.has(this.#floor)) return this.#floor;
      this.#floor++;
    }
    let lowest = Number.POSITIVE_INFINITY;
    for (const sequence of this.#sequences) if (sequence !== FREE && sequence < lowest) lowest = sequence;
    // Math.trunc turns the table's float into a small integer in V8.
    this.#floor = Math.trunc(lowest);
    return this.#floor;
  }

  /** All values, in no particular order. */
  values(): Value[] {
    const values: Value[] = [];
    for (const value of this.#values) if (value !== undefined) values.push(value);
    return values;
  }

  /** The matching values, in order of sequence. `isWanted` is called in no particular order. */
  select(isWanted: (value: Value) => boolean): Value[] {
    const wanted: number[] = [];
    const { length } = this.#sequences;
    for (let place = 0; place < length; place++) {
      const sequence = this.#sequences[place]!;
      if (sequence !== FREE && isWanted(this.#values[place] as Value)) wanted.push(sequence);
    }
    wanted.sort((a, b) => a - b);
    return wanted.map((sequence) => this.get(sequence) as Value);
  }

  /** The sequence's bucket, or the empty bucket where it would go. */
  #placeOf(sequence: number): number {
    const sequences = this.#sequences;
    let place = this.#homeOf(sequence);
    while (sequences[place] !== sequence && sequences[place] !== FREE) place = (place + 1) & this.#mask;
    return place;
  }

  /** The first bucket to probe: multiplicative hashing of the low 32 bits (Knuth, volume 3, 6.4). */
  #homeOf(sequence: number): number {
    return Math.imul(sequence, GOLDEN_RATIO) >>> Math.clz32(this.#mask);
  }

  #resize(capacity: number): void {
    const sequences = this.#sequences;
    const values = this.#values;
    this.#sequences = freeSequences(capacity);
    this.#values = freeValues(capacity);
    this.#mask = capacity - 1;
    for (let from = 0; from < sequences.length; from++) {
      if (sequences[from] === FREE) continue;
      const place = this.#placeOf(sequences[from]!);
      this.#sequences[place] = sequences[from]!;
      this.#values[place] = values[from];
    }
  }
}

function freeSequences(capacity: number): Float64Array {
  return new Float64Array(capacity).fill(FREE);
}

function freeValues<Value>(capacity: number): (Value | undefined)[] {
  return new Array<Value | undefined>(capacity).fill(undefined);
}
