const MAX_KEPT_BYTES = 8 << 20;

/** A holder of cached bytes that can be computed again. */
export interface Evictable {
  /** Drops the bytes. */
  evict(): void;
}

/** Limits the memory of responses and response pieces that are cached for other clients. Evicts the oldest first. */
export class KeptBodies {
  readonly #sizes = new Map<Evictable, number>();
  #bytes = 0;

  add(kept: Evictable, bytes: number): void {
    for (const oldest of this.#sizes.keys()) {
      if (this.#bytes + bytes <= MAX_KEPT_BYTES) break;
      this.evict(oldest);
    }
    this.#sizes.set(kept, bytes);
    this.#bytes += bytes;
  }

  evict(kept: Evictable): void {
    this.#bytes -= this.#sizes.get(kept) ?? 0;
    this.#sizes.delete(kept);
    kept.evict();
  }
}
