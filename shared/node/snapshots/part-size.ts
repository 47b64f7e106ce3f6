export const MAX_PART_BYTES = 256 << 10;
const MIN_PART_BYTES = 16 << 10;
/** A part that takes this much longer than the quickest one is followed by a smaller one. */
const MAX_EXTRA_MS = 120;

/**
 * How much of a snapshot is asked for at once. The leader's heartbeats queue behind each part on a slow link, so the size
 * starts small, and grows only while parts arrive quickly.
 */
export class PartSize {
  bytes = MIN_PART_BYTES;
  #quickestMs = Number.POSITIVE_INFINITY;

  /** A part has arrived, `ms` after its request. */
  recordPart(ms: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, ms);
    const extraMs = ms - this.#quickestMs;
    if (extraMs < MAX_EXTRA_MS / 2) this.bytes = Math.min(MAX_PART_BYTES, 2 * this.bytes);
    else if (extraMs > MAX_EXTRA_MS) this.halve();
  }

  halve(): void {
    // Even the smallest part is late, so the round trip may have grown.
    if (this.bytes === MIN_PART_BYTES) this.#quickestMs = Number.POSITIVE_INFINITY;
    this.bytes = Math.max(MIN_PART_BYTES, this.bytes / 2);
  }
}
