import type { LogStore } from "../../storage/log-store.ts";
import type { Compaction } from "../compaction/compaction.ts";
import type { DiskQuota } from "../disk/disk-quota.ts";
import { ExcusedTime } from "../disk/excused-time.ts";
import { GroupCommit } from "../disk/group-commit.ts";
import type { SlowDisk } from "../disk/slow-disk.ts";
import type { Lifecycle } from "../hibernation.ts";
import type { Members } from "../neighbors.ts";
import type { Load } from "../observe/load.ts";
import type { NodeReporter } from "../observe/node-reporter.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";
import { EVERY_TURN, NEVER } from "../services.ts";
import type { Backups } from "../snapshots/backups.ts";
import type { SnapshotReceiver } from "../snapshots/snapshot-receiver.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Turns } from "../turns.ts";
import type { FlushPolicy } from "./flush-policy.ts";

interface WriterParts {
  readonly applier: Applier;
  readonly backups: Backups;
  readonly clock: Clock;
  readonly compaction: Compaction;
  readonly diskQuota: DiskQuota;
  readonly flushPolicy: FlushPolicy;
  readonly lifecycle: Lifecycle;
  readonly load: Load;
  readonly log: LogStore;
  readonly members: Members;
  readonly options: ReplicaOptions;
  readonly reporter: NodeReporter;
  readonly slowDisk: SlowDisk;
  readonly snapshotReceiver: SnapshotReceiver;
  readonly turns: Turns;
}

/** Decides when the replica writes, and what shares the transaction with the log's new entries. */
export class DiskWriter {
  readonly groupCommit: GroupCommit;
  /** Set when a flush was overdue. It takes a turn's time, so applying continues in the next turn. */
  hasSpentTurn = false;
  readonly #parts: WriterParts;

  constructor(parts: WriterParts) {
    const { clock, load, log, options, reporter, slowDisk, turns } = parts;
    this.#parts = parts;
    this.groupCommit = new GroupCommit(options.storage, log, {
      flushApplied: (all) => this.#flush(all),
      excused: new ExcusedTime(
        () => load.busyMs(),
        () => slowDisk.stallMs,
        options.timings.electionTimeoutMinMs,
      ),
      written: (number, startedAt) => {
        reporter.syncTimes.add(clock.now() - startedAt);
        slowDisk.recordSync(startedAt);
        // 0: the group held no write of the core.
        if (number > 0) turns.enqueue({ type: "persisted", number });
        else turns.schedule();
      },
      failed: (error) => turns.runner.fail(error),
    });
    slowDisk.syncStartedAt = () => this.groupCommit.startedAt;
  }

  /** When applied changes must be flushed. The end of a write in flight schedules a turn anyway. */
  get dueAt(): number {
    return this.groupCommit.isWriting ? NEVER : this.#parts.flushPolicy.deadline;
  }

  /** Starts one transaction and one sync, if there is anything to write and no write is in flight. */
  start(hasJustQuiesced: boolean): void {
    const { backups, clock, compaction, flushPolicy, members, snapshotReceiver } = this.#parts;
    if (this.groupCommit.isWriting) return;
    const now = clock.now();
    const flushesAll =
      this.#newClusterId !== null ||
      members.needsWrite ||
      compaction.needsWrite ||
      backups.needFlush ||
      (!snapshotReceiver.isIdle && snapshotReceiver.needsWrite) ||
      flushPolicy.isDue(now) ||
      (hasJustQuiesced && !flushPolicy.defers);
    this.groupCommit.start(now, flushesAll, flushesAll || flushPolicy.commitIsDue);
  }

  /** Writes a state that is in memory, so that the next start runs no handler again. The handlers may have changed by then. */
  storeLastState(): void {
    const { applier, diskQuota } = this.#parts;
    applier.takeLastState(diskQuota.largestWrite());
    if (applier.hasUnwrittenSnapshot && this.groupCommit.isWriting) this.groupCommit.writeAhead();
  }

  /** The cluster's id, while it is known and not in storage yet. */
  get #newClusterId(): string | null {
    return this.#parts.log.clusterId === null ? this.#parts.members.clusterId : null;
  }

  /** Writes everything but log entries. Runs inside the transaction of the write. */
  #flush(all: boolean): void {
    const { applier, backups, compaction, flushPolicy, lifecycle, log, members, snapshotReceiver } =
      this.#parts;
    this.hasSpentTurn = applier.isFlushOverdue;
    const clusterId = this.#newClusterId;
    if (clusterId !== null) log.bindCluster(clusterId);
    const { needsFlush } = compaction;
    const { applied } = log;
    if (!all) flushPolicy.saveCommit();
    applier.flush(all || needsFlush || backups.needFlush);
    compaction.write(needsFlush);
    if (!snapshotReceiver.isIdle) snapshotReceiver.write();
    const hasFlushed = log.applied > applied;
    if (hasFlushed) compaction.pollAt = EVERY_TURN;
    members.save(all || (lifecycle.losesMemory && hasFlushed));
  }
}
