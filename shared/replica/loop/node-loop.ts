import type { Blocker, NodeCondition } from "../../health/conditions.ts";
import { CHECKS } from "../../health/conditions.ts";
import { DiskWatch } from "../../health/disk/disk-watch.ts";
import { MetricsReader } from "../../health/metrics-reader.ts";
import { StatusReader } from "../../health/status-reader.ts";
import type { NodeOptions } from "../../membership/node-options.ts";
import { Peers } from "../../node/peers.ts";
import type { RpcsInFlight } from "../../peers/rpc-client.ts";
import type { Refusal } from "../../protocol/refusal.ts";
import { findNode } from "../../raft/configuration.ts";
import type { LogIndex } from "../../raft/types.ts";
import { IncarnationHistory } from "../../storage/incarnation-history.ts";
import type { StoreIdentity } from "../../storage/log-opening.ts";
import { LogStore } from "../../storage/log-store.ts";
import { runYielding } from "../../util/run-steps.ts";
import { ownPayload } from "../codec/wire-entry.ts";
import { Compaction } from "../compaction/compaction.ts";
import { ExcusedTime } from "../disk/excused-time.ts";
import { GroupCommit } from "../disk/group-commit.ts";
import { lifecycleOf } from "../hibernation.ts";
import { NodeContext } from "../node-context.ts";
import type { AlarmReason } from "../options.ts";
import { mintId } from "../ports.ts";
import { unavailableError } from "../refusals.ts";
import { Backups } from "../snapshots/backups.ts";
import { SnapshotReceiver } from "../snapshots/snapshot-receiver.ts";
import { SnapshotSender } from "../snapshots/snapshot-sender.ts";
import { ClientRequests } from "../writes/client-requests.ts";
import { checkUnclaimed, claimStateMachine, settleClaim } from "./claim-state-machine.ts";
import { EventDispatcher } from "./event-dispatcher.ts";
import { FlushPolicy } from "./flush-policy.ts";
import { GracefulShutdown } from "./graceful-shutdown.ts";
import { PersistAndSend } from "./persist-and-send.ts";
import { QuiescedCaches } from "./quiesced-caches.ts";
import { QuiescedSnapshot } from "./quiesced-snapshot.ts";
import { WorkHandler } from "./work-handler.ts";

/** Tells the node to end this loop, call `installSnapshot` in a transaction, and restart from its storage. */
type StartFrom = (installSnapshot: () => void) => void;

/**
 * The event loop of one incarnation of a node. It connects core, storage, transport, timer and state machine, and is
 * the only place where effects happen.
 *
 * A turn (`#runOnce`) has six phases: receive, step, send, persist, apply, arm timer. All events that have arrived
 * share one turn, and so one transaction and one sync.
 */
export class NodeLoop {
  readonly context: NodeContext;
  readonly peers: Peers;
  readonly clients: ClientRequests;
  readonly status: StatusReader;
  readonly metrics: MetricsReader;
  readonly backups: Backups;
  readonly #groupCommit: GroupCommit;
  readonly #persistAndSend: PersistAndSend;
  readonly #compaction: Compaction;
  readonly #snapshotSender: SnapshotSender;
  readonly #snapshotReceiver: SnapshotReceiver;
  readonly #startFrom: StartFrom;
  readonly #shutdown: GracefulShutdown;
  readonly #disk: DiskWatch;
  readonly #dispatcher: EventDispatcher;
  readonly #workHandler: WorkHandler;
  readonly #flushPolicy: FlushPolicy;
  readonly #quiescedCaches: QuiescedCaches;
  readonly #quiescedSnapshot: QuiescedSnapshot;
  #deadline = 0;
  /** When the next address is due to be dialled, to identify the node behind it. */
  #dialAt = Number.POSITIVE_INFINITY;
  #isTooOld = false;
  /** The value of `isNonMember` at the end of the last loop turn. */
  #wasNonMember = false;
  #isLogAhead = false;
  #hasWoken = false;
  /** This turn has written an overdue flush, so applying continues in the next turn. */
  #isTurnSpent = false;
  #alarmReason: AlarmReason | undefined;
  readonly #discoveryDone = Promise.withResolvers<void>();

  private constructor(
    options: NodeOptions,
    log: LogStore,
    incarnations: IncarnationHistory,
    inFlight: RpcsInFlight,
    startFrom: StartFrom,
  ) {
    this.#startFrom = startFrom;
    const context = new NodeContext(options, log, incarnations, {
      turn: () => this.#runOnce(),
      fail: (error) => this.#fail(error),
      erasing: (index) => this.#onErasing(index),
      syncStartedAt: () => this.#groupCommit.startedAt,
    });
    this.context = context;
    this.peers = new Peers(context, inFlight);
    this.clients = new ClientRequests(context, this.peers);
    this.#groupCommit = new GroupCommit(options.storage, log, {
      flushApplied: (all) => this.#flush(all),
      excused: new ExcusedTime(
        () => context.busyMs(),
        () => context.slowDisk.stallMs,
        options.timings.electionTimeoutMinMs,
      ),
      written: (number, startedAt) => {
        context.reporter.syncTimes.add(context.clock.now() - startedAt);
        context.slowDisk.recordSync(startedAt);
        this.#onWritten(number);
      },
      failed: (error) => this.#fail(error),
    });
    this.#persistAndSend = new PersistAndSend(context, this.#groupCommit, this.peers);
    this.#snapshotSender = new SnapshotSender(context, this.peers.rpc);
    this.#snapshotReceiver = new SnapshotReceiver(context, this.peers.rpc);
    this.backups = new Backups(context);
    this.#compaction = new Compaction(context, this.peers, this.#snapshotSender, this.backups);
    this.#flushPolicy = new FlushPolicy(context, this.#compaction);
    this.status = new StatusReader(context, this.peers, this.clients);
    this.metrics = new MetricsReader(context, this.peers, this.clients, this.#groupCommit);
    this.#shutdown = new GracefulShutdown(context, this.clients, this.#groupCommit);
    this.#quiescedCaches = new QuiescedCaches(context, this.peers);
    this.#quiescedSnapshot = new QuiescedSnapshot(context);
    this.#disk = new DiskWatch(context, this.peers);
    this.#workHandler = new WorkHandler(context, this.peers, this.clients, this.#persistAndSend);
    this.#dispatcher = new EventDispatcher(
      context,
      this.peers,
      this.clients,
      this.#persistAndSend,
      this.#snapshotSender,
      this.#snapshotReceiver,
    );
  }

  /** Opens the node's data and records a new incarnation. Throws what `LogStore.open` throws, before anything is sent. */
  static async open(options: NodeOptions, inFlight: RpcsInFlight, startFrom: StartFrom): Promise<NodeLoop> {
    const { storage, whileOpening } = options;
    checkUnclaimed(options.stateMachine, inFlight);
    const log = await runYielding(LogStore.opening(storage, identityOf(options)), whileOpening);
    const lifecycle = lifecycleOf(options, log.configurations.at(-1)?.configuration ?? null);
    const incarnations = IncarnationHistory[lifecycle.keepsIncarnation ? "keep" : "begin"](
      storage,
      log.boot,
      mintId(options.host),
    );
    const loop = new NodeLoop(options, log, incarnations, inFlight, startFrom);
    const { applier, clock } = loop.context;
    claimStateMachine(loop.context, inFlight);
    try {
      await runYielding(applier.opening(), whileOpening);
      log.saveChecked(storage);
      if (lifecycle.defersFlush) await runYielding(applier.replaying(clock.now()), whileOpening);
      // Sync the boot number and the incarnation id. They identify commands and RPCs, and must not be reused after a crash.
      await storage.sync();
    } catch (error) {
      loop.halt();
      throw error;
    }
    options.recorder?.opened(log);
    return loop;
  }

  /** Starts the node's event loop. */
  start(): void {
    if (this.context.state !== "new") return;
    this.context.state = "running";
    settleClaim(this.context, "runs");
    this.context.schedule();
    const { lifecycle, applier, log, options } = this.context;
    if (this.clients.timedWork === null) options.onAlarmTime?.(null);
    if (lifecycle.defersFlush && applier.applied < log.lastIndex) this.context.wake();
    // A node whose join was interrupted must wake by itself, because the leader may not know of it.
    if (this.peers.directory.own.mustAskAgain) this.context.wake();
    const message = this.clients.conditions.firstOf(["restored-directory"])?.text;
    // Deferred, so that it follows the host's startup line.
    if (message) options.host.defer(() => this.context.reporter.report({ type: "notice", message }));
  }

  /** See `RaftNode.isQuiesced`. */
  get isQuiesced(): boolean {
    return this.context.raft.quiet || this.isNonMember;
  }

  /** See `RaftNode.isOutside`. */
  get isNonMember(): boolean {
    return this.peers.directory.discovery.outside !== null;
  }

  /** See `RaftNode.discoveryDone`. */
  get discoveryDone(): Promise<void> {
    return this.#discoveryDone.promise;
  }

  /** Shuts down gracefully: transfers leadership, answers pending requests, and flushes the applied state. */
  async stop(): Promise<void> {
    const context = this.context;
    if (context.state === "new") this.halt();
    if (context.state !== "running") return;
    context.state = "stopping";
    context.reporter.report({ type: "stopping" });
    const { storesAtStop } = context.applier;
    if (storesAtStop) await this.#shutdown.catchUp();
    const electionMs = context.raft.role === "Leader" ? await this.#shutdown.transferLeadership() : 0;
    if (!context.isRunning) return;
    context.state = "draining";
    this.clients.blockingReads.endAll("stopping");
    await this.#shutdown.drain(electionMs);
    // Skip the final flush if the node has failed meanwhile: it may have applied half an entry, which a flush would record
    // as applied.
    if (!context.isRunning) return;
    this.clients.rejectAll((outcome) => unavailableError("stopping", this.context.id, outcome));
    // Close backups and snapshots first: an open copy of the state machine's tables would block the last flush.
    this.backups.close();
    this.#snapshotSender.close();
    if (storesAtStop) this.#storeLastState();
    if (!context.isRunning) return;
    this.#groupCommit.start(context.clock.now(), true);
    await this.#shutdown.written();
    if (!context.isRunning) return;
    context.state = "stopped";
    context.options.recorder?.stopped();
    this.peers.close();
    context.options.host.timer.clear();
    context.reporter.report({ type: "stopped" });
  }

  /** Stores a state that is in memory, so that the next start runs no handler again. The handlers may have changed by then. */
  #storeLastState(): void {
    const { applier, diskQuota } = this.context;
    applier.takeLastState(diskQuota.largestWrite());
    if (applier.hasUnwrittenSnapshot && this.#groupCommit.isWriting) this.#groupCommit.writeAhead();
  }

  /**
   * Stops at once, like a crash: peers are not notified, and nothing more is written. Pending requests are rejected,
   * with the known outcome of each command.
   */
  halt(): void {
    if (this.context.state === "new") settleClaim(this.context, "failed");
    if (!this.context.isRunning) return;
    this.context.state = "stopped";
    this.#end("stopping");
  }

  /**
   * Runs one turn of the loop. The order of the phases, and of the function calls in each, determines the order of the
   * node's side effects.
   */
  #runOnce(): void {
    const context = this.context;
    const now = context.clock.now();
    context.entryTime = context.logTime();
    context.reporter.turnBegins(now);
    this.#groupCommit.turnBegins();
    context.cpuWatch.turnBegins(now);
    this.#receive(now);
    this.#step(now);
    this.#send(now);
    if (this.#restartFromSnapshot()) return;
    this.#persist(now);
    // If the write failed, the storage cannot be trusted for reads either, so apply no entries.
    if (!context.isRunning) return;
    this.#apply(now);
    this.#armTimer();
    context.options.onTurnEnd?.();
    this.#reportAlarmReason();
    this.clients.timedWork?.hostAlarm.report();
    context.reporter.turnEnds();
    this.#shutdown.onTurnEnd();
  }

  /** Phase 1: handles the queued events, and refuses waiting clients if this node cannot serve them. */
  #receive(now: number): void {
    const { directory } = this.peers;
    if (this.#groupCommit.isEmpty) this.#disk.poll(now, this.#snapshotReceiver.takesSpace);
    if (this.peers.surveyor !== null) {
      // The permission to bootstrap a cluster may have expired. The core must know that before it handles a vote.
      this.peers.followSurvey(this.peers.surveyor, now);
      this.#dispatcher.reportDirectory(now);
    }
    for (const event of this.context.takeEvents()) this.#dispatcher.dispatch(event, now);
    this.#dispatcher.reportDirectory(now);
    this.clients.versionGate.noticeMembers();
    if (!directory.discovery.isDiscovering) this.#discoveryDone.resolve();
    const blocker = this.clients.conditions.firstOf(CHECKS.pending);
    if (blocker !== null) this.#rejectPending(blocker);
    this.#reportClock();
    if (blocker?.name !== "not-a-member" && this.#mustStayAwake)
      this.context.raft.step({ type: "stay-awake" }, now);
  }

  get #mustStayAwake(): boolean {
    return this.context.lifecycle.staysAwake(this.context.raft, this.clients);
  }

  /** Phase 2: steps the core through expired deadlines and clients' requests, and queues the resulting work. */
  #step(now: number): void {
    const { raft, options } = this.context;
    // Deadlines come after messages: if this node was paused, the message that it waited for may have arrived in time.
    if (now >= this.#deadline) {
      for (const { id: peer } of this.context.view.peers)
        if (this.peers.rpc.isSendingTo(peer)) raft.step({ type: "sending", peer }, now);
      if (options.host.clock.busyMs) raft.step({ type: "slowed", ms: this.context.cpuWatch.slowedMs }, now);
      raft.step({ type: "deadline" }, now);
      this.clients.timers.confirmDeferred();
    }
    if (this.#persistAndSend.takeStall(now)) {
      options.recorder?.stalled();
      raft.step({ type: "storage-stalled" }, now);
    }
    this.clients.expire(now);
    this.clients.router.noticeLeader();
    // Wake the cluster if it quiesced while a request was still pending.
    if (raft.quiet && this.clients.waiting > 0) raft.step({ type: "wake" }, now);
    this.clients.compatibility.poll(now);
    this.clients.router.route(now);
    this.clients.timedWork?.poll(now);
    const work = raft.takeWork(this.peers.rpc.pipelinesTo);
    this.#deadline = work.deadline;
    // Drop the `late-wake` events of a non-member. It sets no timer for Raft's deadlines, so it misses them although the
    // process was not paused.
    this.#workHandler.handle(
      this.#wasNonMember ? { ...work, trace: work.trace.filter(({ type }) => type !== "late-wake") } : work,
    );
  }

  /** Phase 3: sends the queued messages. It precedes the write, so that all nodes write in parallel (thesis 10.2.1). */
  #send(now: number): void {
    const { majority, commits, rpc, rpcServer } = this.peers;
    majority.poll(now);
    commits.poll(now);
    rpcServer.settle(this.#persistAndSend.durable, now);
    this.#dialAt = this.#dials ? rpc.dial(now) : Number.POSITIVE_INFINITY;
    this.#snapshotSender.expire(now);
    this.backups.poll();
    this.#snapshotReceiver.poll(now);
    rpc.flush(now);
  }

  get #dials(): boolean {
    const { raft, lifecycle } = this.context;
    if (raft.quiet) return false;
    return lifecycle.dialsMembers || raft.role === "Leader" || !this.peers.directory.own.isBoundVoter;
  }

  /** Ends this loop if a snapshot has arrived completely and no write is in flight. Returns whether it did. */
  #restartFromSnapshot(): boolean {
    const installSnapshot = this.#groupCommit.isWriting ? null : this.#snapshotReceiver.finish();
    if (installSnapshot === null) return false;
    this.#startFrom(installSnapshot);
    return true;
  }

  /** Phase 4: starts one transaction and one sync for everything that is queued. Does not wait for the sync. */
  #persist(now: number): void {
    const quiesces = this.#flushPolicy.quiesces(now);
    if (quiesces) this.#applySome(now);
    this.#compaction.poll(now);
    if (this.#groupCommit.isWriting) return;
    const writesAt = this.context.clock.now();
    const isDue =
      this.#isNewlyBound() ||
      this.peers.rollbackDetector.needsWrite ||
      this.#compaction.needsWrite ||
      this.backups.needFlush ||
      this.#snapshotReceiver.needsWrite ||
      this.#flushPolicy.isDue(writesAt);
    const flushesAll = isDue || (quiesces && !this.#flushPolicy.defers);
    this.#groupCommit.start(writesAt, flushesAll, flushesAll || this.#flushPolicy.commitIsDue);
  }

  /** Phase 5: applies committed entries and answers their clients, while the sync is in flight. */
  #apply(now: number): void {
    const { clock, raft, applier, tail, catchUp } = this.context;
    const appliesAt = clock.now();
    this.#applySome(appliesAt);
    this.context.applyMs += clock.now() - appliesAt;
    catchUp.poll(now);
    const needed = Math.min(raft.durableIndex, applier.passed);
    tail.evict(needed, raft.replicatedIndex);
    this.#quiescedCaches.poll(now, needed);
    this.#quiescedSnapshot.poll(now);
  }

  /** Phase 6: schedules a turn for the earliest deadline. */
  #armTimer(): void {
    const { options, raft } = this.context;
    const { rpc, rpcServer } = this.peers;
    this.#wasNonMember = this.isNonMember;
    const at = Math.min(
      raft.quiet || this.#wasNonMember ? Number.POSITIVE_INFINITY : this.#deadline,
      this.#persistAndSend.stallAt,
      this.#groupCommit.isWriting ? Number.POSITIVE_INFINITY : this.#flushPolicy.deadline,
      this.clients.deadline,
      rpcServer.replyAt,
      rpc.rpcAt,
      this.#dialAt,
      this.peers.surveyAt,
      this.#shutdown.deadline,
      this.#snapshotReceiver.restsUntil,
      this.#quiescedCaches.deadline,
      this.#quiescedSnapshot.deadline,
      this.#compaction.deadline,
    );
    options.host.timer.set(at, () => this.context.schedule());
  }

  /**
   * Rejects all pending requests. If this node's program is too old to apply the log, also reports that once, even if
   * `blocker` is a different condition.
   */
  #rejectPending(blocker: NodeCondition<Blocker>): void {
    const { applier, reporter } = this.context;
    const { problem } = applier;
    if (problem !== null && !this.#isTooOld) reporter.report({ type: "program-too-old", problem });
    this.#isTooOld ||= problem !== null;
    this.clients.rejectAll((outcome) => this.clients.conditions.errorOf(blocker, outcome));
  }

  /** Warns once if the log's newest timestamp is far ahead of this node's clock. */
  #reportClock(): void {
    if (this.#isLogAhead) return;
    const { clockWarning, reporter } = this.context;
    if (clockWarning === null) return;
    this.#isLogAhead = true;
    reporter.report({ type: "notice", message: `Warning: ${clockWarning}` });
  }

  /** Tells the host when the reason for its alarm has changed. */
  #reportAlarmReason(): void {
    const { options, raft, lifecycle } = this.context;
    if (options.onAlarmReason === undefined) return;
    this.#hasWoken ||= !raft.quiet;
    const before = this.#alarmReason;
    const reason = this.isNonMember ? "none" : lifecycle.alarmReason(raft, this.clients, this.#hasWoken);
    this.#alarmReason = reason;
    if (reason !== undefined && reason !== before) options.onAlarmReason(reason);
  }

  /** Whether this node has a cluster id that is not in its storage yet. */
  #isNewlyBound(): boolean {
    return this.context.log.clusterId === null && this.peers.directory.clusterId !== null;
  }

  /** Applies the entries that are due, and answers the requests that have waited for the applied index. */
  #applySome(now: number): void {
    const { applier, kind, options } = this.context;
    const { reads, timers, renewals } = this.clients;
    const before = applier.applied;
    if (applier.isBehind || applier.problem !== null) this.#applyEntries(now);
    const { applied } = applier;
    options.recorder?.applied(applied);
    const maxReads = kind.type === "object" ? kind.costs.readsPerTurn : undefined;
    if (reads.release(applied, options.recorder, maxReads)) this.context.schedule();
    timers.noticeApplied();
    renewals.noticeApplied();
    if (timers.hasTimers && this.#mustStayAwake) this.context.wake();
    if (applied > before) options.onApplied?.(applied);
  }

  #applyEntries(now: number): void {
    const { applier, raft, reporter } = this.context;
    // The end of the write in flight schedules a turn, which flushes.
    if (applier.isFlushOverdue && this.#groupCommit.isWriting) return;
    if (this.#isTurnSpent) {
      this.#isTurnSpent = false;
      this.context.schedule();
      return;
    }
    const { commands, writeQueue, router, versionGate } = this.clients;
    const { applied: before, clusterVersion, version } = applier;
    applier.applySome(now, (entry, result) => {
      commands.complete(entry, router.served.leader, result);
      if (writeQueue?.size) writeQueue.noticeApplied(entry, now);
      reporter.applied(entry);
      if ((result as Refusal | undefined)?.refused === "command-failed")
        this.clients.policy.reportFailure(entry.data, result as Refusal);
    });
    const { applied, problem } = applier;
    if (applied > before || problem !== null) router.noticeApplied(now);
    if (applier.clusterVersion > clusterVersion || applier.version > version)
      versionGate.noticeConfiguration();
    if (applier.isBehind || (problem !== null && !this.#isTooOld)) this.context.schedule();
    // Write the snapshot in the next turn. Waiting for the flush timer would keep a quiesced Durable Object in memory.
    if (raft.quiet && applier.hasUnwrittenSnapshot) this.context.schedule();
  }

  /**
   * Handles the deletion of a group. Followers that lack an entry up to `index` get a snapshot, so they receive no deleted
   * data.
   */
  #onErasing(index: LogIndex): void {
    const { raft, clock } = this.context;
    raft.step({ type: "shortened", index }, clock.now());
    this.#snapshotSender.close();
    this.backups.endOpen();
    this.#compaction.abandon();
    this.clients.timers.drop();
    this.#groupCommit.syncSoon();
    this.context.schedule();
    // Request an alarm: an unreachable member must erase its data too, even if this leader is evicted before it becomes
    // quiesced.
    if (raft.role === "Leader") this.context.options.onAlarmReason?.("member-behind");
  }

  /** Writes everything but log entries. Runs inside the transaction of the write. */
  #flush(all: boolean): void {
    const { log, applier } = this.context;
    const { directory, rollbackDetector } = this.peers;
    this.#isTurnSpent = applier.isFlushOverdue;
    if (directory.clusterId !== null && this.#isNewlyBound()) log.bindCluster(directory.clusterId);
    const { needsFlush } = this.#compaction;
    const { applied } = log;
    if (!all) this.#flushPolicy.saveCommit();
    applier.flush(all || needsFlush || this.backups.needFlush);
    this.#compaction.write(needsFlush);
    this.#snapshotReceiver.write();
    rollbackDetector.save(all || (this.context.lifecycle.losesMemory && log.applied > applied));
  }

  #onWritten(number: number): void {
    if (number > 0) this.context.enqueue({ type: "persisted", number });
    else this.context.schedule();
  }

  #fail(error: unknown): void {
    const context = this.context;
    if (context.state === "failed") return;
    context.state = "failed";
    context.options.recorder?.failed(error);
    this.#end("failed");
    context.options.onFatal(error);
  }

  #end(code: "stopping" | "failed"): void {
    this.#snapshotSender.close();
    this.backups.close();
    this.context.tail.close();
    this.peers.close();
    this.context.options.host.timer.clear();
    this.clients.rejectAll((outcome) => unavailableError(code, this.context.id, outcome));
    this.#shutdown.onTurnEnd();
  }
}

/**
 * Returns the identity that initializes empty storage. A group's first entry has the same bytes at every member, in every
 * release.
 */
function identityOf({ id, host, start }: NodeOptions): StoreIdentity {
  if (start?.type !== "group") return { id, mintStoreId: () => mintId(host) };
  const { configuration, index = 1 } = start;
  const data = ownPayload(0, configuration);
  return {
    id,
    mintStoreId: () => findNode(configuration, id)!.storeId,
    firstEntry: { index, term: 1, kind: "configuration", size: data.bytes.length, configuration, data },
  };
}
