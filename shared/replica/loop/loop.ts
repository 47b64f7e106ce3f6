import type { Compaction } from "../compaction/compaction.ts";
import type { GroupCommit } from "../disk/group-commit.ts";
import type { Neighbors } from "../neighbors.ts";
import type { AlarmReason } from "../options.ts";
import type { Reads } from "../reads/reads.ts";
import { NEVER } from "../services.ts";
import type { SnapshotReceiver } from "../snapshots/snapshot-receiver.ts";
import type { ReplicaState } from "../state.ts";
import type { CommandRouter } from "../writes/command-router.ts";
import type { Writes } from "../writes/writes.ts";
import { CoreDriver } from "./core-driver.ts";
import type { DiskWriter } from "./disk-writer.ts";
import type { FlushPolicy } from "./flush-policy.ts";
import { PersistAndSend } from "./persist-and-send.ts";
import { QuiescedCaches } from "./quiesced-caches.ts";

interface LoopParts extends ReplicaState, Neighbors {
  readonly compaction: Compaction;
  readonly flushPolicy: FlushPolicy;
  readonly reads: Reads;
  readonly router: CommandRouter;
  readonly snapshotReceiver: SnapshotReceiver;
  readonly writer: DiskWriter;
  readonly writes: Writes;
  restartFrom(installSnapshot: () => void): void;
}

/**
 * The event loop of one incarnation of a node, and the only place where effects happen.
 *
 * A turn has six phases: receive, step, send, persist, apply, arm timer. All input that has arrived shares one turn, and so
 * one transaction and one sync. Features take part as services (../services.ts).
 */
export class Loop {
  readonly #parts: LoopParts;
  readonly #groupCommit: GroupCommit;
  readonly #persistAndSend: PersistAndSend;
  readonly #driver: CoreDriver;
  readonly #quiescedCaches: QuiescedCaches | null;
  /** A node outside its peers' cluster sets no timer for the core. */
  #wasOutside = false;
  #hasStoppedApplying = false;
  #hasWarnedOfClock = false;
  /** Whether the node was active in any turn since its start. */
  #hasWoken = false;
  #alarmReason: AlarmReason | undefined;

  constructor(parts: LoopParts) {
    this.#parts = parts;
    this.#groupCommit = parts.writer.groupCommit;
    this.#persistAndSend = new PersistAndSend(parts, this.#groupCommit);
    this.#driver = new CoreDriver({ ...parts, persistAndSend: this.#persistAndSend });
    this.#quiescedCaches = parts.options.dropsCachesWhenQuiesced ? new QuiescedCaches(parts) : null;
  }

  /** The order of the phases, and of the calls in each, determines the order of the node's side effects. */
  turn(): void {
    const { clock, cpuWatch, logClock, options, reporter, services, turns } = this.#parts;
    const now = clock.now();
    logClock.entryTime = logClock.now();
    reporter.turnBegins(now);
    this.#groupCommit.turnBegins();
    cpuWatch.turnBegins(now);
    this.#receive(now);
    this.#step(now);
    this.#send(now);
    if (this.#restartFromSnapshot()) return;
    this.#persist(now);
    // If the write failed, the storage cannot be trusted for reads either, so apply no entries.
    if (!turns.isRunning) return;
    this.#apply(now);
    this.#armTimer();
    options.onTurnEnd?.();
    if (options.onAlarmReason !== undefined) this.#reportAlarmReason(options.onAlarmReason);
    services.emit("turnEnd");
    reporter.turnEnds();
  }

  /** Phase 1: handles the queued input, and refuses waiting clients if this node cannot serve them. */
  #receive(now: number): void {
    const { availability, diskQuota, knownLeader, raft, services, turns } = this.#parts;
    if (now >= diskQuota.pollAt || raft.quiet) this.#measureDisk(now);
    services.emit("turnStart", now);
    for (const input of turns.takeInput()) this.#driver.dispatch(input, now);
    knownLeader.notice(now);
    services.poll(now);
    const blocker = availability.blockerOf("pending");
    if (blocker !== null) services.emit("reject", blocker.errorOf);
    if (!this.#hasWarnedOfClock) this.#reportClock();
    if (blocker?.name !== "not-a-member" && this.#mustStayAwake) raft.step({ type: "stay-awake" }, now);
  }

  #measureDisk(now: number): void {
    const { diskQuota, log, services, snapshotReceiver } = this.#parts;
    // The measurement must include all accepted commands.
    if (!this.#groupCommit.isEmpty) return;
    diskQuota.poll(now, snapshotReceiver.takesSpace ? log.start.bytes + log.bytes : null);
    services.emit("diskMeasured", now);
  }

  get #mustStayAwake(): boolean {
    const { lifecycle, raft, services } = this.#parts;
    return (raft.settings.quiesceAfterMs > 0 || raft.quiet) && lifecycle.staysAwake(raft, services);
  }

  /** Phase 2: steps the core through expired deadlines and clients' requests, and queues the resulting work. */
  #step(now: number): void {
    const { knownLeader, raft, reads, router, services } = this.#parts;
    // Deadlines come after messages: if this node was paused, the message that it waited for may have arrived in time.
    this.#driver.tick(now);
    knownLeader.notice(now);
    services.run(now);
    // Wake the cluster if it quiesced while a request was still pending.
    if (raft.quiet && services.waiting > 0) raft.step({ type: "wake" }, now);
    if (reads.waiting > 0) reads.ask(now);
    router.route(now);
    this.#driver.takeWork(!this.#wasOutside);
  }

  /** Phase 3: sends the queued messages. It precedes the write, so that all nodes write in parallel (thesis 10.2.1). */
  #send(now: number): void {
    const { outbox, raft, replies, snapshotReceiver } = this.#parts;
    replies.settle(this.#persistAndSend.durable, now);
    if (!snapshotReceiver.isIdle || raft.snapshotFrom !== null) snapshotReceiver.poll(now);
    outbox.flush(now);
  }

  /** Ends this replica if a snapshot has arrived completely and no write is in flight. Returns whether it did. */
  #restartFromSnapshot(): boolean {
    const { snapshotReceiver } = this.#parts;
    const installSnapshot =
      snapshotReceiver.isIdle || this.#groupCommit.isWriting ? null : snapshotReceiver.finish();
    if (installSnapshot === null) return false;
    this.#parts.restartFrom(installSnapshot);
    return true;
  }

  /** Phase 4: starts one transaction and one sync for everything that is queued. Does not wait for the sync. */
  #persist(now: number): void {
    const { compaction, flushPolicy, raft, services, writer } = this.#parts;
    const hasJustQuiesced = flushPolicy.quiesces(now);
    if (hasJustQuiesced) {
      services.emit("quiesced", now);
      this.#applySome(now);
    }
    if (now >= compaction.pollAt || raft.quiet) compaction.poll(now);
    writer.start(hasJustQuiesced);
  }

  /** Phase 5: applies committed entries and answers their clients, while the sync is in flight. */
  #apply(now: number): void {
    const { applier, catchUp, clock, load, raft, tail } = this.#parts;
    const appliesAt = clock.now();
    this.#applySome(appliesAt);
    load.applyMs += clock.now() - appliesAt;
    catchUp.poll(now);
    const evictable = Math.min(raft.durableIndex, applier.passed);
    tail.evict(evictable, raft.replicatedIndex);
    this.#quiescedCaches?.poll(now, evictable);
  }

  /** Applies the entries that are due, and tells the services that wait for the applied index. */
  #applySome(now: number): void {
    const { applier, options, raft, services, turns } = this.#parts;
    const before = applier.applied;
    if (applier.isBehind || applier.problem !== null) this.#applyEntries(now);
    const { applied } = applier;
    options.recorder?.applied(applied);
    services.applied(applied, now);
    // An entry may have started a timer after the node quiesced.
    if (raft.quiet && services.keepsAwake && this.#mustStayAwake) turns.wake();
    if (applied > before) options.onApplied?.(applied);
  }

  #applyEntries(now: number): void {
    const { applier, raft, router, services, turns, writer, writes } = this.#parts;
    // The end of the write in flight schedules a turn, which flushes.
    if (applier.isFlushOverdue && this.#groupCommit.isWriting) return;
    if (writer.hasSpentTurn) {
      writer.hasSpentTurn = false;
      turns.schedule();
      return;
    }
    const { applied: before, clusterVersion, version } = applier;
    applier.applySome(now, (entry, result) => writes.complete(entry, result, now));
    const { applied, problem } = applier;
    if (applied > before || problem !== null) router.noticeApplied(now);
    if (applier.clusterVersion > clusterVersion || applier.version > version) services.emit("versionRaised");
    if (problem !== null && !this.#hasStoppedApplying) this.#stopApplying(problem);
    // Write a snapshot in the next turn. Waiting for the flush timer would keep a quiesced Durable Object in memory.
    if (applier.isBehind || (raft.quiet && applier.hasUnwrittenSnapshot)) turns.schedule();
  }

  /** The next turn rejects the pending requests. */
  #stopApplying(problem: string): void {
    const { reporter, services, turns } = this.#parts;
    this.#hasStoppedApplying = true;
    reporter.report({ type: "program-too-old", problem });
    services.emit("applyingStopped");
    turns.schedule();
  }

  /** Phase 6: schedules a turn for the earliest deadline. */
  #armTimer(): void {
    const { compaction, members, options, outbox, raft, replies, services, snapshotReceiver, writer } =
      this.#parts;
    this.#wasOutside = members.isOutside;
    const at = Math.min(
      raft.quiet || this.#wasOutside ? NEVER : this.#driver.deadline,
      services.dueAt,
      Math.min(outbox.rpcAt, replies.replyAt),
      Math.min(this.#persistAndSend.stallAt, writer.dueAt, compaction.deadline, snapshotReceiver.restsUntil),
      this.#quiescedCaches?.deadline ?? NEVER,
    );
    options.host.timer.set(at, this.#schedule);
  }

  readonly #schedule = (): void => this.#parts.turns.schedule();

  /** Warns once if the log's newest timestamp is far ahead of this node's clock. */
  #reportClock(): void {
    const { logClock, reporter } = this.#parts;
    const { warning } = logClock;
    if (warning === null) return;
    this.#hasWarnedOfClock = true;
    reporter.report({ type: "notice", message: `Warning: ${warning}` });
  }

  /** Tells the host when the reason for its alarm has changed. */
  #reportAlarmReason(report: (reason: AlarmReason) => void): void {
    const { lifecycle, members, raft, services } = this.#parts;
    this.#hasWoken ||= !raft.quiet;
    const before = this.#alarmReason;
    const reason = members.isOutside ? "none" : lifecycle.alarmReason(raft, services, this.#hasWoken);
    this.#alarmReason = reason;
    if (reason !== undefined && reason !== before) report(reason);
  }
}
