import { LEADER_RECHECK_MS } from "../config/defaults.ts";

/**
 * Decides the order in which a cluster's nodes are tried: the leader first, and failed nodes last. It does no I/O. Times are
 * in milliseconds.
 */
export class NodeChoice {
  #leader: string | null = null;
  #leaderHeardAt = 0;
  /** When each node last served a request or a probe. */
  readonly #servedAt = new Map<string, number>();
  #lookedUpAt = Number.NEGATIVE_INFINITY;
  /**
   * The failed nodes, oldest failure first. A node is removed only after it has served a request or a probe. If failures
   * expired with time, a client's write could go to a node that is still down, and fail.
   */
  readonly #failed = new Set<string>();
  /**
   * The node that last left a probe unanswered. It comes after the other failed nodes, which may only have lacked a leader
   * because of it.
   */
  #silent: string | null = null;
  #probedAt = Number.NEGATIVE_INFINITY;

  /** The nodes in the order in which to call them. Nodes that neither lead nor have failed keep the given order. */
  order<Node extends { readonly id: string }>(preferred: readonly Node[]): Node[] {
    const failed = [...this.#failed];
    const rank = ({ id }: Node) => {
      if (id === this.#silent) return 2 + failed.length;
      if (this.#failed.has(id)) return 2 + failed.indexOf(id);
      return id === this.#leader ? 0 : 1;
    };
    return [...preferred].sort((a, b) => rank(a) - rank(b));
  }

  /** Clears a node's failure after the node itself has served a request or a probe. */
  recordSuccess(id: string, now: number): void {
    this.#servedAt.set(id, now);
    this.#failed.delete(id);
    if (this.#silent === id) this.#silent = null;
  }

  recordSilence(id: string): void {
    this.recordFailure(id);
    this.#silent = id;
  }

  recordFailure(id: string): void {
    this.#failed.delete(id);
    this.#failed.add(id);
    if (this.#leader === id) this.#leader = null;
  }

  /**
   * Records the leader that node `from` reports, or null if it knows none. A failed node is still tried last even if it is
   * reported as leader, because a quiesced follower does not notice that its leader is down.
   */
  recordLeader(from: string, leader: string | null, now: number): void {
    if (leader === null && from !== this.#leader) return;
    this.#leader = leader;
    this.#leaderHeardAt = now;
  }

  /** Whether the leader should be looked up, because it is unknown or no node has reported it recently. */
  needsLeader(now: number): boolean {
    return this.#leader === null || !isRecent(this.#leaderHeardAt, now);
  }

  /** Whether `id` is the cached leader, but no node has reported that recently. */
  isStaleLeader(id: string, now: number): boolean {
    return id === this.#leader && this.needsLeader(now);
  }

  hasServedRecently(id: string, now: number): boolean {
    return isRecent(this.#servedAt.get(id) ?? Number.NEGATIVE_INFINITY, now);
  }

  /** Whether a lookup of the leader may start now. Lookups are spaced by time, like probes. */
  takeLookup(now: number): boolean {
    if (isRecent(this.#lookedUpAt, now)) return false;
    this.#lookedUpAt = now;
    return true;
  }

  /**
   * Returns the node to probe now, or null. That is a failed node that others report as leader, or else the silent node.
   * Probes are spaced by time instead of waiting for the previous one, which may never finish: Cloudflare drops it when the
   * client's request ends.
   */
  takeProbe(now: number): string | null {
    const due = this.#leader !== null && this.#failed.has(this.#leader) ? this.#leader : this.#silent;
    if (due === null || isRecent(this.#probedAt, now)) return null;
    this.#probedAt = now;
    return due;
  }
}

/**
 * Whether `time` is within `LEADER_RECHECK_MS` of now. A time far in the future is not recent, because it means that the
 * clock was set back.
 */
function isRecent(time: number, now: number): boolean {
  return Math.abs(now - time) < LEADER_RECHECK_MS;
}
