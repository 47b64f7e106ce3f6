import type { PeerDirectory } from "../../membership/discovery/peer-directory.ts";
import type { CoreRequests, RaftReader } from "../../replica/core.ts";
import { MAX_CALL_MS } from "../../replica/defaults.ts";
import type { DiskQuota } from "../../replica/disk/disk-quota.ts";
import type { LogClock } from "../../replica/log/log-clock.ts";
import type { Applier } from "../../replica/state-machine/applier.ts";
import type { ClusterSpace } from "./cluster-space.ts";

export interface CallExpiryParts {
  readonly applier: Applier;
  readonly clusterSpace: ClusterSpace;
  readonly core: CoreRequests;
  readonly directory: PeerDirectory;
  readonly diskQuota: DiskQuota;
  readonly logClock: LogClock;
  readonly raft: RaftReader;
}

const POLL_EVERY_MS = 1000;

/**
 * Frees the disk space of expired idempotency keys when the cluster's disks are full. A node forgets an id only after it has
 * applied an entry whose timestamp is past the id's expiry. With full disks, client writes are rejected and no such entry
 * arrives. So the leader appends an empty entry.
 *
 * One entry may not be enough, because a node may keep an expired id for up to `MAX_CALL_MS` (applied-calls.ts). So more
 * empty entries follow, with exponential backoff.
 */
export class CallExpiry {
  readonly #parts: CallExpiryParts;
  #pollAt = Number.NEGATIVE_INFINITY;
  /** The number of expired idempotency keys that this node still held at the last poll. */
  #expired = 0;
  #appendAt = Number.POSITIVE_INFINITY;
  #pauseMs = POLL_EVERY_MS;

  constructor(parts: CallExpiryParts) {
    this.#parts = parts;
  }

  /**
   * On the leader, appends an empty entry when that is due to free expired idempotency keys. Call it while any member's disk
   * is full.
   */
  poll(now: number): void {
    const { applier, clusterSpace, core, directory, diskQuota, logClock, raft } = this.#parts;
    if (now < this.#pollAt || raft.role !== "Leader") return;
    this.#pollAt = now + POLL_EVERY_MS;
    if (!diskQuota.isFull && clusterSpace.majorityHasSpace()) return;
    const { calls } = applier.dedup;
    const expired = calls.size - calls.countBeyond(logClock.entryTime);
    // Restart the backoff whenever the number changes: more keys have expired, or the last entry has freed some.
    if (expired > 0 && expired !== this.#expired) {
      this.#appendAt = now;
      this.#pauseMs = POLL_EVERY_MS;
    }
    this.#expired = expired;
    // A follower with a full disk may still hold keys that this node has forgotten.
    const mayFreeSpace = expired > 0 || directory.known.reports.isAnyFull;
    if (now < this.#appendAt || !mayFreeSpace || !diskQuota.fitsDeletion(0)) return;
    if (!core.appendNoop(now)) return;
    this.#pauseMs *= 2;
    this.#appendAt = this.#pauseMs > MAX_CALL_MS ? Number.POSITIVE_INFINITY : now + this.#pauseMs;
  }
}
