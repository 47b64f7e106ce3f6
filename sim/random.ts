/**
 * A seeded random number generator: sfc32 (Chris Doty-Humphrey's PractRand), with 128 bits of state. Every part of the
 * simulation has its own stream, so changing one part does not affect the numbers that the others draw.
 */
export class Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /** `label` names the stream. */
  constructor(seed: number, label: string) {
    this.#a = seed >>> 0;
    this.#b = hash(label);
    this.#c = hash(`${seed} ${label}`);
    for (let round = 0; round < 15; round++) this.uint32();
  }

  /** Returns a new stream whose seed is drawn from this one. */
  fork(label: string): Random {
    return new Random(this.uint32(), label);
  }

  uint32(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) + sum;
    return sum >>> 0;
  }

  /** Returns a uniformly distributed number in [0, 1). */
  float(): number {
    return this.uint32() / 0x1_0000_0000;
  }

  /** Returns a uniformly distributed number in [low, high). */
  between(low: number, high: number): number {
    return low + this.float() * (high - low);
  }

  /** Returns an integer from `low` to `high`, inclusive. */
  int(low: number, high: number): number {
    return low + Math.floor(this.float() * (high - low + 1));
  }

  chance(probability: number): boolean {
    return this.float() < probability;
  }

  pick<Item>(items: readonly Item[]): Item {
    const item = items[this.int(0, items.length - 1)];
    if (item === undefined) throw new Error("nothing to pick from");
    return item;
  }

  shuffle<Item>(items: readonly Item[]): Item[] {
    const shuffled = [...items];
    for (let last = shuffled.length - 1; last > 0; last--) {
      const other = this.int(0, last);
      const item = shuffled[last] as Item;
      shuffled[last] = shuffled[other] as Item;
      shuffled[other] = item;
    }
    return shuffled;
  }

  /** Returns an exponentially distributed value, such as the time until the next of many independent events. */
  exponential(mean: number): number {
    return -mean * Math.log(1 - this.float());
  }
}

/** Returns the 32-bit FNV-1a hash of `text`. */
function hash(text: string): number {
  let state = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) state = Math.imul(state ^ text.charCodeAt(at), 0x01000193);
  return state >>> 0;
}
