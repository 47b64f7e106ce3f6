/**
 * The names of the invariants that are checked after every simulated event. The first five are from the extended Raft paper
 * (Figure 3). The rest are properties that this implementation guarantees or relies on.
 */
export const invariantNames = [
  /** There is at most one leader per term. */
  "election-safety",
  /** A leader never removes or replaces an entry in its log. */
  "leader-append-only",
  /** If two logs have an entry with the same index and term, the logs are equal up to that entry. */
  "log-matching",
  /** Committed entries are in the log of every later leader, and a node that lacks one could not win an election. */
  "leader-completeness",
  /** All replicas apply the same commands at the same indexes, with the same results and the same state. */
  "state-machine-safety",

  /** An entry is durable on a majority of the current voters when the first node considers it committed. */
  "committed-on-quorum",
  /** A committed entry is never removed or replaced, on any node that has reached the term of its commit. */
  "committed-never-changes",
  /** A leader is a voter, elected by a majority of the voters in its log. A removed node never becomes a member again. */
  "only-voters-count",
  /**
   * The majorities before and after a membership change overlap. A leader starts a change only after it has committed the
   * previous change and an entry of its own term.
   */
  "one-change-at-a-time",
  /** A member is removed only on request. A request to remove an earlier member with the same id does not count. */
  "removal-was-asked",
  /** A data directory votes for at most one candidate per term. */
  "one-vote-per-term",
  /** A vote is sent only when it is durable. */
  "vote-is-durable",
  /** Entries are acknowledged only when they are durable. */
  "acknowledgement-is-durable",
  /** A running node's term never decreases, and a durable term does not decrease after a crash. */
  "monotonic-term",
  /** The commit index of a running node never decreases. */
  "monotonic-commit",
  /** The applied index increases entry by entry, and the stored applied index never decreases. */
  "monotonic-applied",
  /** Only committed entries are applied. */
  "applied-follows-commit",
  /** Compaction removes entries only after they were applied and the applied state is durable. */
  "removed-was-applied",
  /**
   * After a restart, the log still holds the value of every existing key. The store reads values from their log entries, so
   * compaction must not lose them.
   */
  "values-are-kept",
  /** The timestamps of entries never decrease along the log. */
  "monotonic-time",
  /** The nodes that started together remain a single cluster. */
  "one-cluster",
  /** A node never uses the same value of its restart counter twice. */
  "boot-is-fresh",
  /** A restarted leader never reuses a heartbeat round number within a term, so a late response cannot confirm a read. */
  "round-is-fresh",
  /**
   * A node never sends a deduplication floor above a pending command's sequence number. Otherwise a retry of that command
   * would be dropped as already applied.
   */
  "floor-is-kept",
  /** A node enters the quiesced state only under the leader of its term, and only if all its entries are committed. */
  "silence",
  /**
   * A leader on a Durable Object sends or refers to an entry only once the entry is durable. Such a leader resumes its term
   * after a restart, and could otherwise write a different entry with the same index and term.
   */
  "sent-is-durable",
  /** The commit index that a Durable Object stores is really committed. In a quiesced cluster it is the newest commit index. */
  "stored-commit-is-true",
  /** A Durable Object keeps its incarnation id across restarts, so the `raft_runs` table does not grow. */
  "object-keeps-its-run",
  /** Without injected faults and client requests, all Durable Objects quiesce, even while some or most members are down. */
  "objects-come-to-rest",
  /** What /status shows would still be true after a crash, and what it shows as committed is committed. */
  "status-is-true",

  /** A client command takes effect at most once. */
  "at-most-once",
  /** A command that failed with outcome "none" never takes effect. */
  "none-means-none",
  /** An acknowledged command has taken effect, with the result and the index reported in its response. */
  "acknowledged-took-effect",
  /** The clients' operations could have happened one at a time. */
  "linearizability",
  /** Responses are consistent with the committed log, reads are not too old, and no watch misses a change. */
  "answers-follow-log",

  /** A key is not given to a session while another one holds it. */
  "one-session-per-key",
  /** Each new holder of a lock gets a higher fencing token. A holder that acquires the lock again keeps its token. */
  "tokens-rise",
  /** A resource that checks fencing tokens rejects a holder if and only if it has already accepted a later holder. */
  "tokens-fence",
  /** A session lives for at least its TTL, counted from its creation or from the sending of an acknowledged renewal. */
  "ttl-is-kept",
  /** The keys of an ended session are not acquired until its lock-delay has passed, according to the fastest clock. */
  "lock-delay-is-kept",
  /** Abandoned sessions and their lock-delays end, without any request. */
  "timers-end",

  /**
   * The `alarm` handler of a `defineObject` program runs only when the state indicates that an alarm is due, according to
   * the leader's clock.
   */
  "no-early-alarm",
  /** After the faults end, every due alarm fires without any request, even while the last leader is down. */
  "alarms-ring",

  /** An expiry command deletes only keys whose expiry time has been reached, according to the leader that appended it. */
  "only-due-keys-expire",
  /**
   * A key's TTL starts at the wall-clock time of the leader that appended the put, to within one second, regardless of the
   * log's time.
   */
  "ttl-follows-clock",
  /**
   * Every replica is ready to expire each of its keys on time. After the faults end, all expiring keys are deleted without
   * any request.
   */
  "keys-expire",

  /**
   * A mirror built from `client.changes` matches the store's list at the index of each response, and that index never
   * decreases.
   */
  "mirror-equals-list",

  /** A node fails only when its storage has failed. */
  "node-does-not-fail",
  /** A node stops when its storage fails. */
  "failed-storage-stops-node",
  /**
   * A node whose data directory was wiped, restored or copied learns that its peers reject it, and does not participate in
   * Raft.
   */
  "refused-directory-stays-out",
  /** No node is wrongly rejected as a member of another cluster, as a copy or as removed. */
  "nobody-is-refused",
  /** After the faults have ended, the nodes agree, and all of them serve requests. */
  "liveness",
  /** While one node has a gray failure, the others commit within a bounded time. */
  "healthy-majority-commits",
  /** Slow links alone do not depose a leader, and leadership does not return to a node that could not replicate. */
  "no-needless-election",
  /**
   * Writes are rejected for lack of space only when live data fills the quota. The space of deleted data is freed without
   * further writes.
   */
  "space-follows-data",
  /**
   * After a Raft group is deleted, every member erases all earlier keys, values and results from its tables. No further
   * request is needed.
   */
  "deleted-data-is-gone",
  /** At the end all replicas have stored the same data. */
  "replicas-agree",
  /** A waiting node does not keep its CPU busy. */
  "no-busy-loop",
] as const;

export type InvariantName = (typeof invariantNames)[number];

/** An invariant violation. Only the simulator throws this error; assertions inside nodes use a different type. */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly invariant: InvariantName;
  /** The virtual time of the violation, in milliseconds. */
  readonly at: number;

  constructor(invariant: InvariantName, detail: string, at: number, options?: { cause?: unknown }) {
    super(`${invariant}: ${detail}`, options);
    this.invariant = invariant;
    this.at = at;
  }
}

/**
 * Reports a violation. Never throws, because the checks are called from within the nodes' code, which could catch the error
 * and hide it.
 */
export type Report = (invariant: InvariantName, detail: string, cause?: unknown) => void;
