import type { NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import { hasOnlyDurableObjects } from "../../replica/hibernation.ts";
import type { ReplicaOptions } from "../../replica/options.ts";
import type { Clock } from "../../replica/ports.ts";
import { sizeText } from "../../text/size-text.ts";
import type { CommitWatch } from "./commit-watch.ts";
import { BLOCKED_AFTER, Streak } from "./streak.ts";

interface ForwardWatchParts {
  readonly clock: Clock;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
}

/** Failures of RPCs with forwarded commands to one leader. `bytes` is the size of the largest request that has failed. */
type ForwardStreak = Streak<{ readonly leader: NodeId; bytes: number }>;

/**
 * Tracks whether a follower can forward writes. A link with a wrong MTU passes empty probes and small writes, so only a
 * request of the size that failed shows that the fault is over.
 *
 * A blocked follower is unhealthy, and a load balancer then sends it no writes. So it probes the leader with a padded RPC.
 * Clusters of only Durable Objects are exempt: they have no such links, and the probes would be billed.
 */
export class ForwardWatch {
  /** While this is null, `poll` and `recordSuccess` need not be called. */
  streak: ForwardStreak | null = null;
  readonly #parts: ForwardWatchParts;
  readonly #commits: CommitWatch;
  readonly #probe: (leader: NodeId, bytes: number) => Promise<boolean>;
  /** When the next probe is due. Infinity while one is in flight. */
  #probeAt = Number.NEGATIVE_INFINITY;

  /** `probe` sends a request of `bytes`, and resolves with whether the leader has answered. It never rejects. */
  constructor(
    parts: ForwardWatchParts,
    commits: CommitWatch,
    probe: (leader: NodeId, bytes: number) => Promise<boolean>,
  ) {
    this.#parts = parts;
    this.#commits = commits;
    this.#probe = probe;
  }

  recordFailure(peer: NodeId, bytes: number, startedAt: number): void {
    const { options, raft, clock } = this.#parts;
    if (peer !== raft.leader || hasOnlyDurableObjects(options, raft.configuration)) return;
    const now = clock.now();
    if (this.streak === null || this.#isOver(this.streak, startedAt))
      this.streak = new Streak({ leader: peer, bytes }, now, now - startedAt, raft.electionTimeoutMs());
    const { subject } = this.streak.extend(now);
    subject.bytes = Math.max(subject.bytes, bytes);
  }

  recordSuccess(peer: NodeId, bytes: number): void {
    if (peer === this.streak?.subject.leader && bytes >= this.streak.subject.bytes) this.streak = null;
  }

  /** Probes the leader if a probe is due. */
  poll(now: number): void {
    if (this.streak !== null && this.#isOver(this.streak, now)) this.streak = null;
    const { raft } = this.#parts;
    const maxElectionTimeoutMs = raft.maxElectionTimeoutMs();
    const blocked = this.#blocked();
    if (blocked === null || raft.quiet || now < this.#probeAt) return;
    const { leader, bytes } = blocked;
    this.#probeAt = Number.POSITIVE_INFINITY;
    void this.#probe(leader, bytes).then((reached) => {
      this.#probeAt = now + maxElectionTimeoutMs;
      if (reached) this.recordSuccess(leader, bytes);
    });
  }

  /**
   * Returns why this node cannot forward writes, in one line, or null if it can. Also null while the leader's own writes are
   * stuck: the leader is unhealthy then, and a fault on all links would leave a load balancer with no node.
   */
  problem(): string | null {
    const blocked = this.#blocked();
    if (blocked === null || this.#commits.writeProblem() !== null) return null;
    return (
      `this node receives heartbeats from leader ${blocked.leader} but cannot forward writes to it: ` +
      `RPCs of ${sizeText(blocked.bytes)} keep failing`
    );
  }

  #blocked(): ForwardStreak["subject"] | null {
    const { streak } = this;
    return streak?.subject.leader === this.#parts.raft.leader && streak.hasLasted(this.#limitMs)
      ? streak.subject
      : null;
  }

  /** A streak ends with its leader. Time ends only a streak that has not blocked forwarding. */
  #isOver(streak: ForwardStreak, now: number): boolean {
    const { leader } = this.#parts.raft;
    if (leader !== null && leader !== streak.subject.leader) return true;
    return !streak.hasLasted(this.#limitMs) && !streak.hasFailedWithin(this.#limitMs, now);
  }

  get #limitMs(): number {
    return BLOCKED_AFTER * this.#parts.raft.electionTimeoutMs();
  }
}
