/** How fast a cluster beats. All in milliseconds. */
export interface Timings {
  /** The leader's heartbeat interval; its messages announce it to the others. */
  readonly heartbeatMs: number;
  /** A node that heard no leader for a random time between these two starts an election. */
  readonly electionTimeoutMinMs: number;
  readonly electionTimeoutMaxMs: number;
}

/**
 * Least ratio of the shortest election timeout to the heartbeat: two lost heartbeats in a row must not depose a leader.
 * Followers keep to it by the heartbeat that the leader announces, even against their own settings.
 */
export const MIN_HEARTBEATS_PER_ELECTION_TIMEOUT = 3;

/**
 * Heartbeats cost one small request per follower, so ten a second go unnoticed; five of them fit into the shortest
 * election timeout, which rides out a garbage collection, a slow disk or a virtual machine that lost its turn. A
 * crashed leader's closed connection is noticed without waiting for any of this.
 */
export const defaultTimings: Timings = {
  heartbeatMs: 100,
  electionTimeoutMinMs: 500,
  electionTimeoutMaxMs: 1000,
};

/** The course handout's numbers, and the paper's (9.3): for the lab and for a quiet network. */
export const labTimings: Timings = {
  heartbeatMs: 50,
  electionTimeoutMinMs: 150,
  electionTimeoutMaxMs: 300,
};

/** How long a client waits for a command or a read unless it says otherwise, and how long it may at most. */
export const DEFAULT_TIMEOUT_MS = 5_000;
export const MAX_TIMEOUT_MS = 60_000;

/** Stands for an unknown age of a stale answer. A client that bounds the age must not take it for fresh. */
export const NO_CONTACT_MS = 2 ** 31 - 1;

/**
 * Clients that may wait for a change at one node at a time; more are refused with 429. With its connection one takes
 * about 25 KiB: half a gigabyte is what a small machine can spare.
 */
export const DEFAULT_MAX_WAITS = 20_000;

/** When the log is shortened, and how much of it stays. */
export interface CompactionLimits {
  /** It begins when so many entries, or so many bytes, can be looked through that have not been before. */
  readonly leastEntries: number;
  readonly leastBytes: number;
  /**
   * The newest entries stay, up to so many entries or bytes: /status shows them, and a follower that was away for a moment
   * needs no snapshot.
   */
  readonly keptEntries: number;
  readonly keptBytes: number;
  /**
   * A leader keeps what its followers lack that have answered in the last `followerPatienceMs`, up to `followerBytes` or half
   * of the data. A follower that lacks more gets a snapshot.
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
