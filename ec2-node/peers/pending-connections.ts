/** How long a connection that the peer's host has accepted may wait for its first response, unless it heads a queue. */
export const FIRST_RESPONSE_WITHIN_MS = 10_000;
/** How many idle connections to a peer are worth having: one for each of its two send queues. */
export const READY_CONNECTIONS = 2;
/** The longest pause between new connections. */
const MAX_PAUSE_MS = 3_000;
/** How long a late response shows that a peer is slow. */
const SLOW_FOR_MS = 60_000;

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
 * A proxy that swallows connections looks the same at first, but there only a new connection finds the end of the fault. So a
 * peer with accepted spares is in one of two states:
 *
 * - *silent*: an established connection has timed out, or new ones have had no response for `MAX_PAUSE_MS`, and the last
 *   answered connection was not late. The pause between new connections is one RPC timeout, however many RPCs wait.
 * - *slow*: otherwise, as when all nodes reconnect after a reset. Each spare doubles the pause.
 *
 * In both states:
 *
 * - The oldest connection stays open while newer ones are pending, so even a very long queue is recognized as slow. After
 *   `FIRST_RESPONSE_WITHIN_MS` it causes no pause, because it may stay open throughout a partition.
 * - A spare that is not accepted causes no pause. It is probably lost in a partition, whose end must be noticed at once.
 * - Neither does a connection that a newer one has overtaken, because it was not waiting in a queue.
 */
export class PendingConnections {
  /** Oldest first. */
  readonly #pending: PendingConnection[] = [];
  readonly #waiters = new Set<() => void>();
  /** The last answered connection, if it was a spare. */
  #lastSpare: { readonly answeredAt: number; readonly waitedMs: number } | null = null;
  #hasTimedOut = false;

  add(timeoutMs: number): PendingConnection {
    const connection = { startedAt: performance.now(), timeoutMs, isAccepted: false, isSpare: false };
    this.#pending.push(connection);
    return connection;
  }

  remove(connection: PendingConnection, outcome: "answered" | "failed"): void {
    const position = this.#pending.indexOf(connection);
    if (position >= 0 && outcome === "answered") {
      this.#hasTimedOut = false;
      const answeredAt = performance.now();
      this.#lastSpare = connection.isSpare
        ? { answeredAt, waitedMs: answeredAt - connection.startedAt }
        : null;
      this.#pending.splice(0, position + 1);
    } else if (position >= 0) this.#pending.splice(position, 1);
    this.wake();
  }

  /** Notes that an established connection has stopped responding. This counts until a new one is answered. */
  recordTimeout(): void {
    this.#hasTimedOut = true;
  }

  /** Whether this is the oldest accepted connection, and others are pending too. */
  headsQueue(connection: PendingConnection): boolean {
    return this.#pending.length > 1 && this.#pending.find(({ isAccepted }) => isAccepted) === connection;
  }

  /** The age of the oldest accepted connection, or null if there is none. */
  get silentMs(): number | null {
    const oldest = this.#pending.find(({ isAccepted }) => isAccepted);
    return oldest === undefined ? null : performance.now() - oldest.startedAt;
  }

  /** The earliest time at which an RPC with this timeout may open another connection. */
  opensAt(timeoutMs: number): number {
    const queued = this.#pending.filter(({ isAccepted, isSpare }) => isAccepted || !isSpare);
    const cutoff = performance.now() - FIRST_RESPONSE_WITHIN_MS;
    const spares = queued.filter(({ isSpare, startedAt }) => isSpare && startedAt > cutoff).length;
    if (spares === 0) return Number.NEGATIVE_INFINITY;
    const newest = queued.at(-1)!;
    const stepMs = Math.min(timeoutMs, newest.timeoutMs);
    return newest.startedAt + Math.min(MAX_PAUSE_MS, this.isSilent(stepMs) ? stepMs : stepMs * 2 ** spares);
  }

  /** A response counts as late if it took at least `timeoutMs`. */
  isSilent(timeoutMs: number): boolean {
    const last = this.#lastSpare;
    const wasLate =
      last !== null && last.waitedMs >= timeoutMs && performance.now() - last.answeredAt < SLOW_FOR_MS;
    return !wasLate && (this.#hasTimedOut || (this.silentMs ?? 0) >= MAX_PAUSE_MS);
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
