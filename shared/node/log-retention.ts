import type { LogIndex, NodeId } from "../raft/types.ts";
import type { CompactionLimits } from "./defaults.ts";
import type { NodeContext } from "./node-context.ts";
import type { Peers } from "./peers/peers.ts";
import type { SnapshotSender } from "./snapshots/snapshot-sender.ts";

const LOOK_EVERY_MS = 1000;
/** Where space is wanted, a follower that has acknowledged nothing for so long counts as absent even if it answers. */
const STUCK_MS = 30_000;

/** Decides how much of its log a leader keeps for followers that lack it. A follower that lacks more gets a snapshot. */
export class LogRetention {
  readonly #context: NodeContext;
  readonly #peers: Peers;
  readonly #served: SnapshotSender;
  readonly #limits: CompactionLimits;
  /** The last entry that each follower has, and when it last lacked nothing or got further. A pause of the leader resets nothing. */
  #progress = new Map<NodeId, { readonly last: LogIndex; readonly at: number }>();
  #lookedAt = Number.NEGATIVE_INFINITY;

  constructor(context: NodeContext, peers: Peers, served: SnapshotSender, limits: CompactionLimits) {
    this.#context = context;
    this.#peers = peers;
    this.#served = served;
    this.#limits = limits;
  }

  /** Called in each turn. */
  poll(now: number): void {
    if (now >= this.#lookedAt + LOOK_EVERY_MS) this.#look(now);
  }

  #look(now: number): void {
    const { raft, log } = this.#context;
    this.#lookedAt = now;
    const before = this.#progress;
    this.#progress = new Map();
    for (const { id, matchIndex } of raft.view().peers) {
      // It may be starting from its snapshot, and needs the entries after that next.
      const last = Math.max(matchIndex, this.#served.givenTo(id));
      const known = before.get(id);
      this.#progress.set(id, known?.last === last && last < log.lastIndex ? known : { last, at: now });
    }
  }

  /**
   * The last entry that may be removed. Infinity: any. `wantsSpace`: nothing is kept for absent followers. That holds at a quiet
   * leader too, which has no timer to end its patience.
   */
  limit(now: number, wantsSpace: boolean): LogIndex {
    const { log, raft } = this.#context;
    this.#look(now);
    let held = Number.POSITIVE_INFINITY;
    for (const { id, matchIndex, contactMs } of raft.view().peers) {
      const { last, at } = this.#progress.get(id)!;
      if (contactMs === null || last < log.start.index || now - at >= this.#limits.followerPatienceMs)
        continue;
      const answers = contactMs < raft.electionTimeoutMs() && this.#peers.canReach(id);
      const isCatchingUp = now - at < STUCK_MS && (answers || last > matchIndex);
      if (isCatchingUp || !(wantsSpace || raft.quiet)) held = Math.min(held, last);
    }
    const share = (log.lastIndex - held) / (log.lastIndex - log.start.index);
    const isTooMuch = share * log.bytes > Math.max(this.#limits.followerBytes, log.start.bytes / 2);
    return isTooMuch ? Number.POSITIVE_INFINITY : held;
  }
}
