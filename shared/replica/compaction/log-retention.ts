import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { RaftReader } from "../core.ts";
import type { CompactionLimits } from "../defaults.ts";
import type { PeerFacts } from "../neighbors.ts";
import type { SnapshotSender } from "../snapshots/snapshot-sender.ts";

interface RetentionParts {
  readonly log: LogStore;
  readonly raft: RaftReader;
}

const POLL_EVERY_MS = 1000;
/**
 * When compaction must free space, it keeps no entries for a follower that has made no progress for this long, even if the
 * follower responds.
 */
const STUCK_MS = 30_000;

/** Decides how much of its log a leader keeps for lagging followers. A follower that needs older entries gets a snapshot. */
export class LogRetention {
  readonly #parts: RetentionParts;
  readonly #peerFacts: PeerFacts;
  readonly #snapshotSender: SnapshotSender;
  readonly #limits: CompactionLimits;
  /**
   * For each follower: its last log index, and when it last advanced or was up to date. A pause of the leader does not reset
   * these times.
   */
  #progress = new Map<NodeId, { readonly last: LogIndex; readonly at: number }>();
  #polledAt = Number.NEGATIVE_INFINITY;

  constructor(
    parts: RetentionParts,
    peerFacts: PeerFacts,
    snapshotSender: SnapshotSender,
    limits: CompactionLimits,
  ) {
    this.#parts = parts;
    this.#peerFacts = peerFacts;
    this.#snapshotSender = snapshotSender;
    this.#limits = limits;
  }

  /** Refreshes the followers' progress if that is due. */
  poll(now: number): void {
    if (now >= this.#polledAt + POLL_EVERY_MS) this.#refresh(now);
  }

  #refresh(now: number): void {
    const { raft, log } = this.#parts;
    this.#polledAt = now;
    const before = this.#progress;
    this.#progress = new Map();
    for (const { id, matchIndex } of raft.view().peers) {
      // Count a snapshot that was just sent as the follower's progress. While the follower installs it, `matchIndex` is
      // still old, but the entries after the snapshot must be kept.
      const last = Math.max(matchIndex, this.#snapshotSender.givenTo(id));
      const known = before.get(id);
      this.#progress.set(id, known?.last === last && last < log.lastIndex ? known : { last, at: now });
    }
  }

  /**
   * Returns the last index that compaction may remove without taking entries that a follower needs, or Infinity if no
   * follower sets a limit. Entries are normally kept for a while even for an unreachable follower. They are not if disk
   * space is needed (`wantsSpace`), or if the leader is quiesced and so has no timer to end that wait.
   */
  limit(now: number, wantsSpace: boolean): LogIndex {
    const { log, raft } = this.#parts;
    this.#refresh(now);
    let held = Number.POSITIVE_INFINITY;
    for (const { id, matchIndex, contactMs } of raft.view().peers) {
      const { last, at } = this.#progress.get(id)!;
      const needsSnapshot = last < log.start.index;
      const isGivenUp = contactMs === null || now - at >= this.#limits.followerPatienceMs;
      if (needsSnapshot || isGivenUp) continue;
      const answers = contactMs < raft.electionTimeoutMs() && this.#peerFacts.canReach(id);
      const isInstallingSnapshot = last > matchIndex;
      const isCatchingUp = now - at < STUCK_MS && (answers || isInstallingSnapshot);
      if (isCatchingUp || !(wantsSpace || raft.quiet)) held = Math.min(held, last);
    }
    return this.#isTooMuchAfter(held) ? Number.POSITIVE_INFINITY : held;
  }

  /** Whether the entries after `index` exceed `CompactionLimits.followerBytes` and half of the compacted data. */
  #isTooMuchAfter(index: LogIndex): boolean {
    const { log } = this.#parts;
    // The estimate assumes entries of equal size.
    const share = (log.lastIndex - index) / (log.lastIndex - log.start.index);
    return share * log.bytes > Math.max(this.#limits.followerBytes, log.start.bytes / 2);
  }
}
