import type { Peers } from "../../node/peers.ts";
import type { Uses } from "../../replica/node-context.ts";
import { CallExpiry } from "./call-expiry.ts";

type DiskWatchContext = Uses<"applier" | "diskQuota" | "log" | "raft" | "reporter" | "entryTime">;
type DiskWatchPeers = Pick<Peers, "directory" | "majorityHasSpace" | "memberWithSpace" | "rollbackDetector">;

/**
 * How long a leader with a full disk waits before it transfers leadership. By then the peers have reported whether their
 * disks are full too.
 */
const FIRST_TRANSFER_MS = 1_000;
const NEXT_TRANSFER_MS = 10_000;

/**
 * Polls the disk space and reports a full disk or deleted files. A leader with a full disk transfers leadership if a majority has space.
 */
export class DiskWatch {
  readonly #context: DiskWatchContext;
  readonly #peers: DiskWatchPeers;
  readonly #callExpiry: CallExpiry;
  #wasFull = false;
  #transferAt = Number.POSITIVE_INFINITY;

  constructor(context: DiskWatchContext, peers: DiskWatchPeers) {
    this.#context = context;
    this.#peers = peers;
    this.#callExpiry = new CallExpiry(context, peers);
  }

  /**
   * Checks the disk space. Call it only while all accepted commands are written, so that the measurement includes them. For
   * `hasSecondCopy`, see `DiskQuota.poll`.
   */
  poll(now: number, hasSecondCopy: boolean): void {
    const { diskQuota, reporter, raft, log } = this.#context;
    // Forget which followers are full, because a quiesced follower does not report that it has space again. Each follower
    // reports its state when it wakes.
    if (raft.quiet) this.#peers.directory.known.reports.forgetFullDisks();
    diskQuota.poll(now, hasSecondCopy ? log.start.bytes + log.bytes : null);
    const { space, isFull } = diskQuota;
    if (space !== null && isFull !== this.#wasFull) {
      this.#wasFull = isFull;
      reporter.report({ type: "disk", isFull, used: space.used, quota: space.quota, free: space.free });
      this.#transferAt = isFull ? now + FIRST_TRANSFER_MS : Number.POSITIVE_INFINITY;
    }
    if (space?.isDeleted === true) this.#peers.rollbackDetector.recordDeletion();
    if (isFull || this.#peers.directory.known.reports.isAnyFull) this.#callExpiry.poll(now);
    if (now < this.#transferAt || raft.role !== "Leader") return;
    this.#transferAt = now + NEXT_TRANSFER_MS;
    const to = this.#peers.memberWithSpace();
    if (to !== undefined) raft.step({ type: "transfer", to }, now);
  }
}
