const MIN_COUNT = 3;
const MIN_SPAN_MS = 3000;
/** Aborted handshakes that are further apart than this do not count as one series. */
const MAX_PAUSE_MS = 15_000;

/**
 * Detects peers that reject this node's certificate, by counting the TLS handshakes that they abort without an alert. One
 * abort proves nothing, because a peer also aborts if this machine is busy and responds too late. Only a rejection keeps
 * recurring.
 */
export class HangUps {
  /** The current series of aborted handshakes for each remote address, ordered by the time of the last one. */
  readonly #series = new Map<string, { count: number; firstAt: number; lastAt: number }>();

  /** Records an aborted handshake. Returns whether the address `from` has aborted enough handshakes in a row to be reported. */
  record(from: string): boolean {
    const now = performance.now();
    for (const [address, { lastAt }] of this.#series) {
      if (now - lastAt <= MAX_PAUSE_MS) break;
      this.#series.delete(address);
    }
    const { count, firstAt } = this.#series.get(from) ?? { count: 0, firstAt: now };
    this.forget(from);
    this.#series.set(from, { count: count + 1, firstAt, lastAt: now });
    return count + 1 >= MIN_COUNT && now - firstAt >= MIN_SPAN_MS;
  }

  /** Resets the count for an address, as when a node there has completed a handshake. */
  forget(from: string): void {
    this.#series.delete(from);
  }
}
