/** How long a connection that the peer's host has accepted may wait for its first response. */
export const FIRST_RESPONSE_WITHIN_MS = 10_000;
/** The longest pause between new connections. It bounds the recovery from a proxy that accepts connections and loses them. */
const MAX_PAUSE_MS = 3_000;

export interface PendingConnection {
  /** By `performance.now()`. */
  readonly startedAt: number;
  /** The timeout of the RPC for which it was opened. */
  readonly timeoutMs: number;
  /** The TCP handshake is complete. */
  isAccepted: boolean;
  /** No RPC waits for this particular connection. */
  isSpare: boolean;
}

/**
 * The new connections to one peer that have had no response yet. An overloaded peer or proxy serves connections in order,
 * even those that were closed meanwhile, so replacing a slow connection only lengthens its queue. Instead the connection
 * outlives its RPC as a *spare*, and later RPCs wait for it.
 *
 * - Each accepted spare doubles the pause before another connection is opened.
 * - A spare that is not accepted causes no pause. It is probably lost in a partition, whose end must be noticed at once.
 * - Neither does a connection that a newer one has overtaken, because it was not waiting in a queue.
 */
export class PendingConnections {
  /** Oldest first. */
  readonly #pending: PendingConnection[] = [];
  readonly #waiters = new Set<() => void>();

  add(timeoutMs: number): PendingConnection {
    const connection = { startedAt: performance.now(), timeoutMs, isAccepted: false, isSpare: false };
    this.#pending.push(connection);
    return connection;
  }

  remove(connection: PendingConnection, outcome: "answered" | "failed"): void {
    const position = this.#pending.indexOf(connection);
    if (outcome === "answered") this.#pending.splice(0, position + 1);
    else if (position >= 0) this.#pending.splice(position, 1);
    this.wake();
  }

  /** The age of the oldest accepted connection, or null if there is none. */
  get silentMs(): number | null {
    const oldest = this.#pending.find(({ isAccepted }) => isAccepted);
    return oldest === undefined ? null : performance.now() - oldest.startedAt;
  }

  /** The earliest time at which an RPC with this timeout may open another connection. */
  opensAt(timeoutMs: number): number {
    const queued = this.#pending.filter(({ isAccepted, isSpare }) => isAccepted || !isSpare);
    const spares = queued.filter(({ isSpare }) => isSpare).length;
    if (spares === 0) return Number.NEGATIVE_INFINITY;
    const newest = queued.at(-1)!;
    return newest.startedAt + Math.min(MAX_PAUSE_MS, Math.min(timeoutMs, newest.timeoutMs) * 2 ** spares);
  }

  /** Resolves at the next `wake`, or at the time `until`. */
  wait(until: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#waiters.delete(end);
        resolve();
      };
      const timer = setTimeout(end, Math.max(1, Math.ceil(until - performance.now())));
      this.#waiters.add(end);
    });
  }

  /** Tells the waiting RPCs that a connection may be free. */
  wake(): void {
    for (const end of this.#waiters) end();
  }
}

/**
 * The time for the reply to an RPC that has waited for a connection. It is at least half of the timeout, because an RPC that
 * times out closes the connection that was so hard to get.
 */
export function replyMs(startedAt: number, timeoutMs: number): number {
  return Math.ceil(Math.max(timeoutMs / 2, startedAt + timeoutMs - performance.now()));
}
