/** Heartbeat interval and election timeouts, in milliseconds. */
export interface Timings {
  /** The leader's heartbeat interval, which it announces to the other nodes in its messages. */
  readonly heartbeatMs: number;
  /** A node starts an election if it does not hear from a leader for a random time between the minimum and maximum timeouts. */
  readonly electionTimeoutMinMs: number;
  readonly electionTimeoutMaxMs: number;
  /**
   * If true, a new cluster's first election waits for the election timeout. Otherwise it may begin early, once all nodes in
   * the peer list have responded.
   */
  readonly waitsToFound?: boolean | undefined;
}

/**
 * The minimum ratio of the shortest election timeout to the heartbeat interval: two lost heartbeats in a row must not depose
 * a leader. If a follower's configured timeout is too short for the interval that its leader announces, the follower
 * lengthens the timeout.
 */
export const MIN_HEARTBEATS_PER_ELECTION_TIMEOUT = 3;

/**
 * The default timings. A heartbeat costs one small request per follower, so ten per second are negligible. Five fit into the
 * shortest election timeout, which outlasts a garbage collection, a slow disk or a descheduled virtual machine. A crashed
 * leader is detected sooner, because its connection closes.
 */
export const defaultTimings: Timings = {
  heartbeatMs: 100,
  electionTimeoutMinMs: 500,
  electionTimeoutMaxMs: 1000,
};

/**
 * The timings from the course handout and the paper (9.3), for the lab and for a lightly loaded network. The lab expects the
 * first election to follow a timeout.
 */
export const labTimings: Timings = {
  heartbeatMs: 50,
  electionTimeoutMinMs: 150,
  electionTimeoutMaxMs: 300,
  waitsToFound: true,
};

/** The default and the maximum timeout of a client's command or read. */
export const DEFAULT_TIMEOUT_MS = 5_000;
export const MAX_TIMEOUT_MS = 60_000;

/**
 * The age to report for a stale read whose real age is unknown. It is huge, so that a client with a limit on staleness
 * rejects the response.
 */
export const NO_CONTACT_MS = 2 ** 31 - 1;

/**
 * The maximum number of concurrent blocking reads at one node; more are rejected with 429. Each takes about 25 KiB with
 * its connection, and a small machine can spare half a gigabyte.
 */
export const DEFAULT_MAX_WAITS = 20_000;

/**
 * The maximum lifetime of a client's idempotency key. An expiry time (`until`) that is further ahead must come from a wrong
 * clock.
 */
export const MAX_CALL_MS = 360_000;

/** The memory limit for large results that are kept to answer retried calls. */
export const DEFAULT_KEPT_RESULT_BYTES = 32 << 20;

/** When the log is compacted, and how much of it is kept. */
export interface CompactionLimits {
  /** The minimum log growth, in entries or in bytes, that triggers a compaction round. */
  readonly leastEntries: number;
  readonly leastBytes: number;
  /**
   * The most recent entries are retained, up to this many entries or bytes, so that /status can show them and a briefly
   * disconnected follower does not need a snapshot.
   */
  readonly keptEntries: number;
  readonly keptBytes: number;
  /**
   * A leader keeps the entries that a follower lacks, if that follower made progress in the last `followerPatienceMs`. It
   * keeps at most `followerBytes` or half the size of its data, whichever is more. A follower that is further behind
   * receives a snapshot.
   */
  readonly followerPatienceMs: number;
  readonly followerBytes: number;
}

export const DEFAULT_COMPACTION: CompactionLimits = {
  leastEntries: 50_000,
  leastBytes: 8 << 20,
  keptEntries: 8192,
  keptBytes: 8 << 20,
  followerPatienceMs: 600_000,
  followerBytes: 64 << 20,
};

/** See `NodeOptions.maxWaitingBytes`. */
export const DEFAULT_MAX_WAITING_BYTES: number = 64 << 20;

/** The bounds on a leader's unapplied commands. */
export interface BacklogLimits {
  /** The key changes that may always be unapplied. A command counts as at least one. */
  readonly changes: number;
  readonly bytes: number;
}

/**
 * A slow machine applies these changes in a quarter of a second. The bytes are twice what may be in flight to a follower. More
 * would only lengthen the syncs, until the disk seems stalled.
 */
export const DEFAULT_BACKLOG_LIMITS: BacklogLimits = { changes: 4096, bytes: 8 << 20 };

/** Which writes are large, and how many of them a node has in flight at least (writes/write-queue.ts). */
export interface WriteQueueLimits {
  /** A small write has at most this many operations and bytes, and names no prefix. */
  readonly smallOperations: number;
  readonly smallBytes: number;
  /** The key changes that may be in flight before any write has been timed. */
  readonly firstWindow: number;
  readonly maxWindow: number;
  readonly minWrites: number;
}

/**
 * The bytes leave room for a key beside a value of 16 KiB. The first window is about a second of work for a slow machine. The
 * largest covers a follower that is four round trips from a leader with a full backlog. With two writes in flight, one is applied while the other is replicated.
 */
export const DEFAULT_WRITE_QUEUE_LIMITS: WriteQueueLimits = {
  smallOperations: 16,
  smallBytes: (16 << 10) + 640,
  firstWindow: 16_384,
  maxWindow: 262_144,
  minWrites: 2,
};

/**
 * The longest heartbeat interval that a leader may announce. Followers lengthen their election timeout to match the
 * interval, so a huge value would keep them from ever electing another leader.
 */
export const MAX_HEARTBEAT_MS = 60_000;
