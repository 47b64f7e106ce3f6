import { isMember, members, quorumSize, withoutOpenSlots } from "../../raft/quorum.ts";
import type { LogIndex, NodeId, RaftView, Term } from "../../raft/types.ts";
import type { CoreRequests, RaftReader } from "../../replica/core.ts";
import { hasOnlyDurableObjects } from "../../replica/hibernation.ts";
import type { NodeMessage } from "../../replica/messages.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { ReplicaOptions } from "../../replica/options.ts";
import type { RpcFailed } from "../../replica/turns.ts";
import { BLOCKED_AFTER, Streak } from "./streak.ts";

interface ReplicationWatchParts {
  readonly core: CoreRequests;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
}

type Follower = RaftView["peers"][number];
type FailureStreak = Streak<{ readonly term: Term; readonly matchIndex: LogIndex }>;

// These periods are in minimum election timeouts.
/**
 * How long a majority must report that it cannot call the leader. A report already follows two failed probes, this time covers two
 * more, and a default lock outlasts only 6.7 s without a renewal.
 */
const REPORTED_FOR = 4;
/** A follower that is silent for this long is down or partitioned, which ends its streak. */
const DOWN_AFTER = 4;
/** The pause between two transfers. It outlasts a transfer whose target does not campaign. */
const RETRY_AFTER = 4;

/**
 * Transfers leadership when heartbeats reach the followers but entries do not, as on a link with a wrong MTU. Raft alone
 * would keep such a leader forever. The same holds for a leader that can call its followers but cannot be called, as
 * behind a closed port.
 *
 * These rules prevent needless elections:
 * - A streak ends with a delivered RPC, even if the follower's disk is too slow to acknowledge it. It also ends with any
 *   new acknowledgement, and with the term.
 * - The responding voters must be a majority without the leader, whose longer log keeps it from voting for them.
 * - The voters that cannot call the leader must be a majority of all voters. Each must be able to call another voter, which
 *   it checks before it reports (leader-reach.ts).
 */
export class ReplicationWatch {
  readonly #parts: ReplicationWatchParts;
  /** Each follower's failed RPCs with entries, in one term and at one match index. */
  readonly #failures = new Map<NodeId, FailureStreak>();
  /** Each follower's consecutive reports, in one term, that it cannot call this node. */
  readonly #reports = new Map<NodeId, Streak<Term>>();
  #retryAt = Number.NEGATIVE_INFINITY;
  /** The term in which each cause was last logged. */
  readonly #warnedIn = { entries: 0, calls: 0 };

  constructor(parts: ReplicationWatchParts) {
    this.#parts = parts;
  }

  /** Records a delivered RPC from the entries queue. */
  recordDelivery(peer: NodeId): void {
    this.#failures.delete(peer);
  }

  /** Records a reply without a report. */
  recordNoReport(peer: NodeId): void {
    this.#reports.delete(peer);
  }

  recordFailure({ peer, messages, timedOutAfterMs = 0 }: RpcFailed, now: number): void {
    const { raft, options } = this.#parts;
    if (raft.role !== "Leader" || hasOnlyDurableObjects(options, raft.configuration)) return;
    const view = raft.view();
    const follower = view.peers.find(({ id }) => id === peer);
    if (follower === undefined) return;
    if (!this.#hasResponded(follower, DOWN_AFTER)) {
      this.#failures.delete(peer);
      return;
    }
    const { term } = view;
    if (!messages.some((one) => hasNewEntries(one, term, follower))) return;
    const streak =
      this.#streakOf(follower) ??
      new Streak({ term, matchIndex: follower.matchIndex }, now, timedOutAfterMs, raft.electionTimeoutMs());
    this.#failures.set(peer, streak.extend(now));
    if (now >= this.#retryAt) this.#considerTransfer(view, now);
  }

  /** Records a reply in which `peer` reports that it cannot call this node. */
  recordReport(peer: NodeId, now: number): void {
    const { raft } = this.#parts;
    if (raft.role !== "Leader" || raft.configuration === null) return;
    // A full accept queue drops handshakes, which looks like a firewall to a follower.
    if (this.#parts.options.host.hasAcceptQueue?.()) {
      this.#reports.clear();
      return;
    }
    const { term, configuration } = raft;
    this.#reports.set(peer, this.#reportsOf(peer, now)?.extend(now) ?? new Streak(term, now));
    if (now < this.#retryAt) return;
    const limitMs = REPORTED_FOR * raft.electionTimeoutMs();
    const ids = members(configuration)
      .map(({ id }) => id)
      .filter((id) => this.#reportsOf(id, now)?.hasLasted(limitMs));
    if (ids.length < quorumSize(configuration)) return;
    const message = `Warning: unreachable from ${ids.join(", ")}: they receive this leader's heartbeats, but their RPCs to it keep failing. Check this node's firewall and address`;
    this.#transfer("calls", message, now);
  }

  #reportsOf(peer: NodeId, now: number): Streak<Term> | null {
    const { raft } = this.#parts;
    const streak = this.#reports.get(peer);
    return streak?.subject === raft.term && streak.hasFailedWithin(DOWN_AFTER * raft.electionTimeoutMs(), now)
      ? streak
      : null;
  }

  #considerTransfer({ configuration, peers }: RaftView, now: number): void {
    if (configuration === null) return;
    const quorum = quorumSize(withoutOpenSlots(configuration));
    const alive = peers.filter(
      (one) => isMember(configuration, one.id) && this.#hasResponded(one, BLOCKED_AFTER),
    );
    const blocked = alive.filter((one) => this.#isBlocked(one, now));
    const mayCommit = 1 + alive.length - blocked.length >= quorum;
    if (mayCommit || alive.filter((one) => this.#hasResponded(one, 1)).length < quorum) return;
    const ids = blocked.map(({ id }) => id).join(", ");
    const message = `Warning: cannot replicate to ${ids}: heartbeats get through, but RPCs with entries keep failing. Check this node's MTU, and the size limits of proxies`;
    this.#transfer("entries", message, now);
  }

  #transfer(cause: "entries" | "calls", message: string, now: number): void {
    const { raft, reporter } = this.#parts;
    if (this.#warnedIn[cause] !== raft.term) reporter.report({ type: "notice", message });
    this.#warnedIn[cause] = raft.term;
    this.#parts.core.transferLeadership({ cannotReplicate: true }, now);
    this.#retryAt = now + RETRY_AFTER * raft.electionTimeoutMs();
  }

  #isBlocked(follower: Follower, now: number): boolean {
    const streak = this.#streakOf(follower);
    const limitMs = BLOCKED_AFTER * this.#parts.raft.electionTimeoutMs();
    // The last failure must be recent, because a slow RPC or a snapshot may be under way since.
    return streak?.hasLasted(limitMs) === true && streak.hasFailedWithin(limitMs, now);
  }

  #streakOf({ id, matchIndex }: Follower): FailureStreak | null {
    const streak = this.#failures.get(id);
    return streak?.subject.term === this.#parts.raft.term && streak.subject.matchIndex === matchIndex
      ? streak
      : null;
  }

  #hasResponded({ contactMs }: Follower, withinTimeouts: number): boolean {
    return contactMs !== null && contactMs < withinTimeouts * this.#parts.raft.electionTimeoutMs();
  }
}

/** Acknowledged entries are not sent again, so a streak that they began would last until the next write. */
function hasNewEntries(message: NodeMessage, term: Term, { matchIndex }: Follower): boolean {
  if (message.type !== "AppendEntries" || message.term !== term) return false;
  return message.entries.length > 0 && message.prevLogIndex + message.entries.length > matchIndex;
}
