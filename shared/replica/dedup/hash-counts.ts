const MIN_SLOTS = 1 << 16;
/** With half of the slots free, only hashes that were chosen to collide lie further from their first slot. */
const MAX_DISTANCE = 128;

/** A multiset of 32-bit hashes in one typed array, with linear probing. It ignores their lowest bit. */
export class HashCounts {
  /** Each hash has its lowest bit set, because 0 marks a free slot. */
  #slots = new Int32Array(MIN_SLOTS);
  #size = 0;
  /** No hash lies further from its first slot, so no search need go further. */
  #reach = 0;

  has(hash: number): boolean {
    return this.#slots[this.#search(hash, hash | 1, this.#reach)] === (hash | 1);
  }

  /** Whether these hashes can be added without making searches long. */
  hasRoomFor(hashes: Int32Array): boolean {
    return hashes.every((hash) => this.#slots[this.#search(hash, 0, MAX_DISTANCE)] === 0);
  }

  addAll(hashes: Int32Array): void {
    this.#size += hashes.length;
    while (2 * this.#size > this.#slots.length) {
      const old = this.#slots;
      this.#slots = new Int32Array(2 * old.length);
      this.#reach = 0;
      for (const hash of old) if (hash !== 0) this.#add(hash);
    }
    for (const hash of hashes) this.#add(hash);
  }

  /** The hashes must have been added. */
  deleteAll(hashes: Int32Array): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    this.#size -= hashes.length;
    for (const hash of hashes) {
      let free = this.#search(hash, hash | 1, this.#reach);
      // Move back each later hash that the gap would cut off from its first slot.
      for (
        let at = (free + 1) & mask;
        slots[at] !== 0 && ((at - free) & mask) <= this.#reach;
        at = (at + 1) & mask
      ) {
        if (((at - (slots[at]! >>> 1)) & mask) < ((at - free) & mask)) continue;
        slots[free] = slots[at]!;
        free = at;
      }
      slots[free] = 0;
    }
  }

  #add(hash: number): void {
    const { length } = this.#slots;
    const at = this.#search(hash, 0, length);
    this.#slots[at] = hash | 1;
    this.#reach = Math.max(this.#reach, (at - (hash >>> 1)) & (length - 1));
  }

  /** Returns the first slot that holds `wanted` or is free, or else the one that is `reach` slots after the hash's first. */
  #search(hash: number, wanted: number, reach: number): number {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let at = (hash >>> 1) & mask;
    for (let left = reach; left > 0 && slots[at] !== wanted && slots[at] !== 0; left--) at = (at + 1) & mask;
    return at;
  }
}
