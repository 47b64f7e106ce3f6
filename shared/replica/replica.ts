import type { LogIndex } from "../raft/types.ts";
import { runYielding } from "../util/run-steps.ts";
import { Compaction } from "./compaction/compaction.ts";
import { claimStateMachine, settleClaim } from "./loop/claim-state-machine.ts";
import { DiskWriter } from "./loop/disk-writer.ts";
import { FlushPolicy } from "./loop/flush-policy.ts";
import { GracefulShutdown } from "./loop/graceful-shutdown.ts";
import { Loop } from "./loop/loop.ts";
import { QuiescedSnapshot } from "./loop/quiesced-snapshot.ts";
import type { Neighbors, VersionHold } from "./neighbors.ts";
import type { Policy } from "./policy.ts";
import { createPolicy } from "./policy-parts.ts";
import { Reads } from "./reads/reads.ts";
import { unavailableError } from "./refusals.ts";
import { RequestChecks } from "./request-checks.ts";
import { Backups } from "./snapshots/backups.ts";
import { SnapshotReceiver } from "./snapshots/snapshot-receiver.ts";
import { SnapshotSender } from "./snapshots/snapshot-sender.ts";
import type { ReplicaState } from "./state.ts";
import { LeaderTimers } from "./timers/leader-timers.ts";
import { Renewals } from "./timers/renewals.ts";
import { Appender } from "./writes/appender.ts";
import { CommandRouter } from "./writes/command-router.ts";
import { WriteQueue } from "./writes/write-queue.ts";
import { Writes } from "./writes/writes.ts";

interface Wiring extends Neighbors {
  createVersionHold(parts: { readonly reads: Reads; readonly policy: Policy }): VersionHold;
  /** Must end this replica, call `installSnapshot` in a transaction, and open another replica on the same storage. */
  restartFrom(installSnapshot: () => void): void;
}

/**
 * One incarnation of a node's replicated log and state machine: the loop, proposals, reads, applying and snapshots. It alone
 * drives the core. Features attach as services (services.ts), and a state machine's rules are its policy (policy.ts).
 */
export class Replica {
  readonly policy: Policy;
  readonly checks: RequestChecks;
  readonly writes: Writes;
  readonly reads: Reads;
  readonly timers: LeaderTimers;
  readonly renewals: Renewals;
  readonly backups: Backups;
  readonly writer: DiskWriter;
  readonly #parts: ReplicaState & Neighbors;
  readonly #snapshotSender: SnapshotSender;
  readonly #compaction: Compaction;
  #shutdown: GracefulShutdown | null = null;

  constructor(state: ReplicaState, wiring: Wiring) {
    const parts = { ...state, ...wiring };
    const { options, outbox, peerFacts, services, turns } = parts;
    this.#parts = parts;

    const checks = new RequestChecks(parts);
    const reads = new Reads({ ...parts, checks });
    const timers = new LeaderTimers({ ...parts, reads });
    this.renewals = new Renewals({ ...parts, checks, timers });
    for (const service of [reads, this.renewals.requests, timers]) services.attach(service);

    const appender = new Appender(parts);
    const policy = createPolicy({ ...parts, appender, reads });
    const router = services.attach(new CommandRouter({ ...parts, appender, policy }));
    const writes = new Writes({
      ...parts,
      checks,
      policy,
      router,
      commands: router.commands,
      versionHold: wiring.createVersionHold({ reads, policy }),
      writeQueue: options.isDurableObject ? null : services.attach(new WriteQueue({ ...parts, policy })),
    });

    const snapshotSender = services.attach(new SnapshotSender(parts, outbox));
    const snapshotReceiver = new SnapshotReceiver(parts, outbox);
    services.attach({ on: snapshotReceiver.on });
    const backups = services.attach(new Backups(parts));
    const compaction = new Compaction(parts, peerFacts, snapshotSender, backups);
    const storing = {
      backups,
      compaction,
      snapshotReceiver,
      flushPolicy: new FlushPolicy(parts, compaction),
    };
    const writer = new DiskWriter({ ...parts, ...storing });
    services.attach({ on: { erasing: (index) => this.#onErasing(index) } });

    services.attach(new QuiescedSnapshot(parts));

    const loop = new Loop({
      ...parts,
      ...storing,
      reads,
      router,
      writer,
      writes,
    });
    turns.runner = { turn: () => loop.turn(), fail: (error) => this.#fail(error) };

    this.policy = policy;
    this.checks = checks;
    this.writes = writes;
    this.reads = reads;
    this.timers = timers;
    this.backups = backups;
    this.writer = writer;
    this.#snapshotSender = snapshotSender;
    this.#compaction = compaction;
  }

  /** Opens the state machine. `owner` identifies the node across its restarts from snapshots. Nothing is sent yet. */
  async open(owner: object): Promise<void> {
    const { applier, clock, lifecycle, log, options } = this.#parts;
    const { storage, whileOpening } = options;
    claimStateMachine(this.#parts, owner);
    try {
      await runYielding(applier.opening(), whileOpening);
      log.saveChecked(storage);
      if (lifecycle.defersFlush) await runYielding(applier.replaying(clock.now()), whileOpening);
      // Sync the boot number and the incarnation id. They identify commands and RPCs, and must not be reused after a crash.
      await storage.sync();
    } catch (error) {
      this.halt();
      throw error;
    }
    options.recorder?.opened(log);
  }

  /** Starts the loop. Returns false if it was started or stopped before. */
  start(): boolean {
    const { applier, lifecycle, log, options, services, turns } = this.#parts;
    if (turns.state !== "new") return false;
    turns.state = "running";
    settleClaim(this.#parts, "runs");
    turns.schedule();
    if (!services.usesHostAlarm) options.onAlarmTime?.(null);
    // Entries beyond the stored commit index show that the node was evicted while it was active.
    if (lifecycle.defersFlush && applier.applied < log.lastIndex) turns.wake();
    return true;
  }

  /** Shuts down gracefully: transfers leadership, answers pending requests, and flushes the applied state. */
  async stop(): Promise<void> {
    const { applier, clock, options, raft, reporter, services, turns } = this.#parts;
    const { groupCommit } = this.writer;
    if (turns.state === "new") this.halt();
    if (turns.state !== "running") return;
    turns.state = "stopping";
    reporter.report({ type: "stopping" });
    const shutdown = services.attach(
      new GracefulShutdown({ ...this.#parts, reads: this.reads }, groupCommit),
    );
    this.#shutdown = shutdown;
    const { storesAtStop } = applier;
    if (storesAtStop) await shutdown.catchUp();
    const electionMs = raft.role === "Leader" ? await shutdown.transferLeadership() : 0;
    if (!turns.isRunning) return;

    turns.state = "draining";
    services.emit("draining");
    await shutdown.drain(electionMs);
    // Skip the final flush if the node has failed meanwhile: it may have applied half an entry, which a flush would record
    // as applied.
    if (!turns.isRunning) return;
    this.#rejectAll("stopping");
    // An open copy of the state machine's tables would block the last flush.
    this.#closeCopies();
    if (storesAtStop) this.writer.storeLastState();
    if (!turns.isRunning) return;
    groupCommit.start(clock.now(), true);
    await shutdown.written();
    if (!turns.isRunning) return;

    turns.state = "stopped";
    options.recorder?.stopped();
    this.#disconnect();
    reporter.report({ type: "stopped" });
  }

  /**
   * Stops at once, like a crash: peers are not notified, and nothing more is written. Pending requests are rejected,
   * with the known outcome of each command.
   */
  halt(): void {
    const { turns } = this.#parts;
    if (turns.state === "new") settleClaim(this.#parts, "failed");
    if (!turns.isRunning) return;
    turns.state = "stopped";
    this.#end("stopping");
  }

  #fail(error: unknown): void {
    const { options, turns } = this.#parts;
    if (turns.state === "failed") return;
    turns.state = "failed";
    options.recorder?.failed(error);
    this.#end("failed");
    options.onFatal(error);
  }

  #end(code: "stopping" | "failed"): void {
    this.#closeCopies();
    this.#parts.tail.close();
    this.#disconnect();
    this.#rejectAll(code);
    this.#shutdown?.recheck();
  }

  #closeCopies(): void {
    this.#snapshotSender.close();
    this.backups.close();
  }

  #disconnect(): void {
    const { options, outbox, replies } = this.#parts;
    outbox.close();
    replies.close();
    options.host.timer.clear();
  }

  #rejectAll(code: "stopping" | "failed"): void {
    const { id, services } = this.#parts;
    services.emit("reject", (outcome) => unavailableError(code, id, outcome));
  }

  /**
   * Handles the deletion of a group. Followers that lack an entry up to `index` get a snapshot, so they receive no deleted
   * data.
   */
  #onErasing(index: LogIndex): void {
    const { clock, options, raft, turns } = this.#parts;
    raft.step({ type: "shortened", index }, clock.now());
    this.#compaction.abandon();
    this.writer.groupCommit.syncSoon();
    turns.schedule();
    // Request an alarm: an unreachable member must erase its data too, even if this leader is evicted before it becomes
    // quiesced.
    if (raft.role === "Leader") options.onAlarmReason?.("member-behind");
  }
}
