/**
 * The names of the invariants that are checked after every step. The first five are those of the extended Raft paper
 * (Figure 3). This implementation guarantees the others too, or relies on them.
 */
export const invariantNames = [
  /** At most one leader in a term. */
  "election-safety",
  /** A leader never removes or replaces an entry of its log. */
  "leader-append-only",
  /** Two logs with an entry of the same index and term are equal up to it. */
  "log-matching",
  /** Committed entries are in the log of every later leader, and a node that lacks one could not win an election. */
  "leader-completeness",
  /** All replicas apply the same commands at the same indexes, with the same results and the same state. */
  "state-machine-safety",

  /** An entry is durable on a majority of the voters in force when the first node counts it as committed. */
  "committed-on-quorum",
  /** A committed entry is never removed or replaced, on any node that has reached the term of its commit. */
  "committed-never-changes",
  /** A leader is a voter, elected by a majority of the voters in its log. A removed node never becomes a member again. */
  "only-voters-count",
  /**
   * Majorities before and after a membership change overlap. A change waits for the previous one, and for a commit in
   * its term.
   */
  "one-change-at-a-time",
  /** A member is removed only for a request that named it, and not for one that named an earlier member with its id. */
  "removal-was-asked",
  /** One data directory votes for one candidate in a term. */
  "one-vote-per-term",
  /** A vote is sent only when it is durable. */
  "vote-is-durable",
  /** Entries are acknowledged only when they are durable. */
  "acknowledgement-is-durable",
  /** The term of a running node never falls, and a durable one does not fall by a crash either. */
  "monotonic-term",
  /** The commit index of a running node never falls. */
  "monotonic-commit",
  /** The applied index rises entry by entry; the stored one never falls. */
  "monotonic-applied",
  /** Only committed entries are applied. */
  "applied-follows-commit",
  /** Entries are removed from the log only after they were applied, and that is durable. */
  "removed-was-applied",
  /** The log holds the value of every key that exists after a restart. */
  "values-are-kept",
  /** The time that entries carry never falls along the log. */
  "monotonic-time",
  /** The nodes that started together stay one cluster. */
  "one-cluster",
  /** A boot number is never used twice. */
  "boot-is-fresh",
  /** No two starts of a leader send the same round of a term, so a late response confirms no read. */
  "round-is-fresh",
  /** A node sends no floor above a command that still waits. A retry of that command would be dropped as applied. */
  "floor-is-kept",
  /** A node becomes quiet only under the leader of its term, with no entry left to commit. */
  "silence",
  /** A leader on a Durable Object sends and refers to only those entries that are durable in its storage. */
  "sent-is-durable",
  /** The commit index that a Durable Object stores is really committed. In a quiet cluster it is the newest commit index. */
  "stored-commit-is-true",
  /** A Durable Object keeps one incarnation id, so `raft_runs` does not grow. */
  "object-keeps-its-run",
  /** Without faults and clients all Durable Objects become quiet, even while some or most members are down. */
  "objects-come-to-rest",
  /** What /status shows would still be true after a crash, and what it shows as committed is committed. */
  "status-is-true",

  /** A client's command takes effect at most once. */
  "at-most-once",
  /** A command that was answered with outcome "none" never takes effect. */
  "none-means-none",
  /** A command that was answered has taken effect, with the result and the index of the answer. */
  "acknowledged-took-effect",
  /** The clients' operations could have happened one at a time. */
  "linearizability",
  /** Answers fit the committed log, reads are not too old, and no watch misses a change. */
  "answers-follow-log",

  /** A key is not given to a session while another one holds it. */
  "one-session-per-key",
  /** Each new holder of a key gets a higher token. A holder that acquires again gets the same. */
  "tokens-rise",
  /** A resource that checks fencing tokens rejects a holder exactly if it has already accepted a later holder. */
  "tokens-fence",
  /** No session expires within its TTL after it was made, or after an acknowledged renewal was sent. */
  "ttl-is-kept",
  /** The keys of an ended session are not acquired until its lock-delay has passed, by the fastest clock. */
  "lock-delay-is-kept",
  /** Abandoned sessions and their lock-delays end, without any request. */
  "timers-end",

  /** An object's `alarm` runs only while its state says that it is due, by the leader's clock. */
  "no-early-alarm",
  /** After the faults every due alarm fires without any request, even while the last leader is down. */
  "alarms-ring",

  /** A node fails only when its storage has failed. */
  "node-does-not-fail",
  /** A node stops when its storage fails. */
  "failed-storage-stops-node",
  /** A data directory that was wiped, restored or copied learns that it is refused, and takes no part. */
  "refused-directory-stays-out",
  /** No node is wrongly refused as a member of another cluster, as a copy or as removed. */
  "nobody-is-refused",
  /** After the faults have ended, the nodes agree, and all of them serve. */
  "liveness",
  /** Clients are refused only when live data fills the quota, and deleted data gives its space back without further writes. */
  "space-follows-data",
  /** After a group's deletion no table of any member holds an earlier key, value or result, without a further request. */
  "deleted-data-is-gone",
  /** At the end all replicas have stored the same data. */
  "replicas-agree",
  /** A node that waits does not keep its processor busy. */
  "no-busy-loop",
] as const;

export type InvariantName = (typeof invariantNames)[number];

/** An invariant that does not hold. Thrown by the simulator only; assertions of the nodes have another type. */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly invariant: InvariantName;
  /** Virtual milliseconds. */
  readonly at: number;

  constructor(invariant: InvariantName, detail: string, at: number, options?: { cause?: unknown }) {
    super(`${invariant}: ${detail}`, options);
    this.invariant = invariant;
    this.at = at;
  }
}

/** Reports a violation. Never throws, because checks run within the code under test. */
export type Report = (invariant: InvariantName, detail: string, cause?: unknown) => void;
