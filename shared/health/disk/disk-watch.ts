import type { RollbackDetector } from "../../membership/identity/rollback-detector.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { EventHandlers, Service } from "../../replica/services.ts";
import { NEVER } from "../../replica/services.ts";
import type { CallExpiryParts } from "./call-expiry.ts";
import { CallExpiry } from "./call-expiry.ts";

interface DiskWatchParts extends CallExpiryParts {
  readonly reporter: NodeReporter;
  readonly rollbackDetector: RollbackDetector;
}

/**
 * How long a leader with a full disk waits before it transfers leadership. By then the peers have reported whether their
 * disks are full too.
 */
const FIRST_TRANSFER_MS = 1_000;
const NEXT_TRANSFER_MS = 10_000;

/**
 * Reports a full disk or deleted files. A leader with a full disk transfers leadership if a majority has space.
 */
export class DiskWatch implements Service {
  readonly on: EventHandlers = { diskMeasured: (now) => this.#review(now) };
  readonly #parts: DiskWatchParts;
  readonly #callExpiry: CallExpiry;
  #wasFull = false;
  #transferAt = NEVER;

  constructor(parts: DiskWatchParts) {
    this.#parts = parts;
    this.#callExpiry = new CallExpiry(parts);
  }

  #review(now: number): void {
    const { clusterSpace, directory, diskQuota, raft, rollbackDetector } = this.#parts;
    // Forget which followers are full, because a quiesced follower does not report that it has space again. Each follower
    // reports its state when it wakes.
    if (raft.quiet) directory.known.reports.forgetFullDisks();
    if (diskQuota.isFull !== this.#wasFull) this.#noticeChange(now);
    if (diskQuota.space?.isDeleted === true) rollbackDetector.recordDeletion();
    if (clusterSpace.isAnyFull) this.#callExpiry.poll(now);
    if (now >= this.#transferAt && raft.role === "Leader") this.#transfer(now);
  }

  /** The disk has become full, or has space again. */
  #noticeChange(now: number): void {
    const { diskQuota, reporter } = this.#parts;
    const { space, isFull } = diskQuota;
    if (space === null) return;
    this.#wasFull = isFull;
    reporter.report({ type: "disk", isFull, used: space.used, quota: space.quota, free: space.free });
    this.#transferAt = isFull ? now + FIRST_TRANSFER_MS : NEVER;
  }

  #transfer(now: number): void {
    const { clusterSpace, core } = this.#parts;
    this.#transferAt = now + NEXT_TRANSFER_MS;
    const to = clusterSpace.memberWithSpace();
    if (to !== undefined) core.transferLeadership({ to }, now);
  }
}
