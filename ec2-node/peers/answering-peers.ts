/** Only RPCs of at least this size get extra time. A smaller one crosses any usable link within its timeout. */
const MIN_BYTES = 4 << 10;
/**
 * A little under half of the slowest supported link, 128 kbit/s, because heartbeats may take the other half.
 * A large RPC's timeout is extended at most to its transfer time at this rate.
 * Without that cap, an RPC would wait forever behind a proxy that drops large RPCs but passes small ones.
 */
const MIN_BYTES_PER_MS = 7;
/**
 * A large RPC gets no more extra time once its peer has not responded to any RPC for this long. The value exceeds the
 * interval between a follower's RPCs to its leader, even if one is lost.
 */
const SILENCE_MS = 3_000;

/**
 * Extends the timeout of a large RPC while its peer responds to other RPCs. This is for peers that send no progress
 * receipts: those on plain HTTP. The sender cannot see the progress of such an RPC, because the
 * kernel has buffered all of it.
 */
export class AnsweringPeers {
  /** When each address last responded, as `performance.now()`. */
  readonly #answeredAt = new Map<string, number>();

  record(address: string): void {
    this.#answeredAt.set(address, performance.now());
  }

  /** Returns how much longer to wait for an RPC of `bytes` whose timeout has passed. Zero or less means that it has failed. */
  extraMs(address: string, bytes: number, startedAt: number): number {
    const answeredAt = this.#answeredAt.get(address) ?? Number.NEGATIVE_INFINITY;
    if (bytes < MIN_BYTES || answeredAt <= startedAt) return 0;
    return Math.min(answeredAt + SILENCE_MS, startedAt + bytes / MIN_BYTES_PER_MS) - performance.now();
  }
}
