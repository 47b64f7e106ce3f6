import type { NodeContext } from "./node-context.ts";
import type { Peers } from "./peers/peers.ts";

/** By then the others have said whether their disks are full too. */
const FIRST_HAND_OVER_MS = 1_000;
const NEXT_HAND_OVER_MS = 10_000;

/** Looks at the disk, and says when it gets full. A leader with a full disk hands over where a majority has room. */
export class DiskWatch {
  readonly #context: NodeContext;
  readonly #peers: Peers;
  #wasFull = false;
  #handOverAt = Number.POSITIVE_INFINITY;

  constructor(context: NodeContext, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
  }

  /** To be called only while all commands that were taken are written. `hasSecondCopy`: see `DiskQuota.poll`. */
  poll(now: number, hasSecondCopy: boolean): void {
    const { room, reporter, raft, log } = this.#context;
    // A quiet follower does not say when it has room again. It tells when it is awake.
    if (raft.quiet) this.#peers.directory.full.clear();
    room.poll(now, hasSecondCopy ? log.start.bytes + log.bytes : null);
    const { space, isFull } = room;
    if (space !== null && isFull !== this.#wasFull) {
      this.#wasFull = isFull;
      reporter.report({ type: "disk", isFull, used: space.used, quota: space.quota, free: space.free });
      this.#handOverAt = isFull ? now + FIRST_HAND_OVER_MS : Number.POSITIVE_INFINITY;
    }
    if (now < this.#handOverAt || raft.role !== "Leader") return;
    this.#handOverAt = now + NEXT_HAND_OVER_MS;
    const to = this.#peers.memberWithRoom();
    if (to !== undefined) raft.step({ type: "transfer", to }, now);
  }
}
