/** The memory overhead of each cached item. */
const OVERHEAD_BYTES = 256;

/**
 * A cache with two generations of half its size each. An item that is not used for a whole generation is evicted.
 *
 * With `lru-cache`, a set takes 0.26 µs of CPU time instead of 0.07, a get 0.06 instead of 0.04, and a Worker grows by 6.5 kB,
 * gzipped.
 */
export class GenerationalCache<Key, Item> {
  hasEvicted = false;
  readonly #generationBytes: number;
  readonly #sizeOf: (item: Item) => number;
  #young = new Map<Key, Item>();
  #old = new Map<Key, Item>();
  #youngBytes = 0;

  constructor(maxBytes: number, sizeOf: (item: Item) => number) {
    this.#generationBytes = maxBytes / 2;
    this.#sizeOf = sizeOf;
  }

  /** Returns an item without counting it as used. */
  peek(key: Key): Item | undefined {
    return this.#young.get(key) ?? this.#old.get(key);
  }

  /** `copy` is applied to an item that moves to the young generation. */
  get(key: Key, copy?: (item: Item) => Item): Item | undefined {
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    if (old !== undefined) this.set(key, copy?.(old) ?? old);
    return old;
  }

  /** Caches the item, even if it is larger than a generation. */
  set(key: Key, item: Item): void {
    const bytes = this.#sizeOf(item) + OVERHEAD_BYTES;
    if (this.#youngBytes + bytes > this.#generationBytes) {
      this.hasEvicted ||= this.#old.size > 0;
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    this.#young.set(key, item);
    this.#youngBytes += bytes;
  }

  clear(): void {
    this.hasEvicted = false;
    this.#young.clear();
    this.#old.clear();
    this.#youngBytes = 0;
  }
}
