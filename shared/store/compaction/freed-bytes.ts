/** The approximate disk space of a key, without its name and value. */
const ROW_BYTES = 32;

/**
 * By how much the live data has shrunk since it was largest. The node uses it to decide whether a compaction would free
 * disk space.
 */
export class FreedBytes {
  bytes = 0;
  /**
   * The part of `bytes` that was freed after `Reclaimer.release` began to prepare a compaction. That is too late for this
   * compaction to reclaim, so the count restarts from this value.
   */
  late = 0;

  /** Accounts for one change. `before` and `after` are the value's lengths, or null if the key is absent. */
  note(keyLength: number, before: number | null, after: number | null): void {
    const freed = before === null ? 0 : keyLength + before + ROW_BYTES;
    const taken = after === null ? 0 : keyLength + after + ROW_BYTES;
    this.bytes = Math.max(0, this.bytes + freed - taken);
    this.late = Math.max(0, this.late + freed - taken);
  }

  copyFrom({ bytes, late }: FreedBytes): void {
    this.bytes = bytes;
    this.late = late;
  }
}
