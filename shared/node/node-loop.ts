import type { LogIndex, RaftTrace, Work } from "../raft/types.ts";
import { runYielding } from "../run-steps.ts";
import type { LogEntry } from "../storage/entry.ts";
import { IncarnationHistory } from "../storage/incarnation-history.ts";
import { LogStore } from "../storage/log-store.ts";
import { Compaction } from "./compaction.ts";
import { DiskWatch } from "./disk-watch.ts";
import { EventDispatcher } from "./event-dispatcher.ts";
import { GracefulShutdown } from "./graceful-shutdown.ts";
import { GroupCommit } from "./group-commit.ts";
import { NodeContext } from "./node-context.ts";
import type { NodeOptions } from "./node-options.ts";
import { Peers } from "./peers/peers.ts";
import { PersistAndSend } from "./persist-and-send.ts";
import { mintId } from "./ports.ts";
import { ClientRequests } from "./requests/client-requests.ts";
import { notAMemberError, oldProgramError, unavailableError } from "./requests/refusals.ts";
import { Backups } from "./snapshots/backups.ts";
import { SnapshotReceiver } from "./snapshots/snapshot-receiver.ts";
import { SnapshotSender } from "./snapshots/snapshot-sender.ts";
import { StatusReader } from "./status-reader.ts";

/**
 * The node is to end this loop, call `installSnapshot` in a transaction, and start again from its storage, which then holds another
 * node's snapshot.
 */
type StartFrom = (installSnapshot: () => void) => void;

/**
 * The loop of a node, from one opening of its storage to the next: core, storage, transport, timer and state machine tied
 * together. The only place where effects happen. A turn takes in everything that has arrived, steps the core through it, and
 * does the work that came out: sends beside the write, one transaction and one sync for all, applies, answers.
 */
export class NodeLoop {
  readonly context: NodeContext;
  readonly peers: Peers;
  readonly clients: ClientRequests;
  readonly status: StatusReader;
  readonly backups: Backups;
  readonly #writer: GroupCommit;
  readonly #writes: PersistAndSend;
  readonly #compaction: Compaction;
  readonly #served: SnapshotSender;
  readonly #fetched: SnapshotReceiver;
  readonly #startFrom: StartFrom;
  readonly #leaving: GracefulShutdown;
  readonly #disk: DiskWatch;
  readonly #dispatcher: EventDispatcher;
  #deadline = 0;
  #wasQuiet = false;
  #isTooOld = false;
  readonly #lookedAround = Promise.withResolvers<void>();

  private constructor(options: NodeOptions, log: LogStore, runs: IncarnationHistory, startFrom: StartFrom) {
    this.#startFrom = startFrom;
    const context = new NodeContext(options, log, runs, {
      turn: () => this.#runOnce(),
      fail: (error) => this.#fail(error),
    });
    this.context = context;
    this.peers = new Peers(context);
    this.clients = new ClientRequests(context, this.peers);
    this.#writer = new GroupCommit(options.storage, log, {
      flushApplied: (all) => this.#flush(all),
      written: (number, startedAt) => {
        context.reporter.syncTimes.add(context.clock.now() - startedAt);
        this.#onWritten(number);
      },
      failed: (error) => this.#fail(error),
    });
    this.#writes = new PersistAndSend(context, this.#writer, this.peers.exchanges);
    this.#served = new SnapshotSender(context, this.peers.exchanges);
    this.#fetched = new SnapshotReceiver(context, this.peers.exchanges);
    this.backups = new Backups(context);
    this.#compaction = new Compaction(context, this.peers, this.#served, this.backups);
    this.status = new StatusReader(context, this.peers, this.clients, this.#writer);
    this.#leaving = new GracefulShutdown(context, this.clients, this.#writer);
    this.#disk = new DiskWatch(context, this.peers);
    this.#dispatcher = new EventDispatcher(
      context,
      this.peers,
      this.clients,
      this.#writes,
      this.#served,
      this.#fetched,
    );
  }

  /** Opens the node's data and makes its start count. Throws what `LogStore.open` throws; nothing has been sent then. */
  static async open(options: NodeOptions, startFrom: StartFrom): Promise<NodeLoop> {
    const mintStoreId = () => mintId(options.host);
    const { storage, whileOpening } = options;
    const log = await runYielding(LogStore.opening(storage, { id: options.id, mintStoreId }), whileOpening);
    const runs = IncarnationHistory.begin(storage, log.boot, mintId(options.host));
    const loop = new NodeLoop(options, log, runs, startFrom);
    await runYielding(loop.context.applier.opening(), whileOpening);
    log.saveChecked(storage);
    // Number and id of this start name commands and calls: they must not be used again after a crash.
    await storage.sync();
    options.recorder?.opened(log);
    return loop;
  }

  /** Begins to take part. */
  start(): void {
    if (this.context.state !== "new") return;
    this.context.state = "running";
    this.context.schedule();
  }

  /** See `RaftNode.isQuiet`. */
  get isQuiet(): boolean {
    return this.context.raft.quiet || this.isOutside;
  }

  /** See `RaftNode.isOutside`. */
  get isOutside(): boolean {
    return this.peers.directory.outside !== null;
  }

  /** Resolves when the node knows its cluster, or has asked all of its peers for one. */
  get hasLookedAround(): Promise<void> {
    return this.#lookedAround.promise;
  }

  /** Hands leadership over, answers what can be answered, writes what was applied, and ends. */
  async stop(): Promise<void> {
    const context = this.context;
    if (context.state !== "running") return;
    context.state = "stopping";
    context.reporter.report({ type: "stopping" });
    if (context.raft.role === "Leader") await this.#leaving.handOver();
    if (!context.isRunning) return;
    context.state = "draining";
    this.clients.waits.endAll("stopping");
    await this.#leaving.drain();
    // A node that has failed meanwhile may have applied half an entry: a write would make it count as applied.
    if (!context.isRunning) return;
    this.clients.rejectAll((outcome) => unavailableError("stopping", this.context.id, outcome));
    // An open copy of a state machine's tables would hold the last flush back.
    this.backups.close();
    this.#served.close();
    this.#writer.start(context.clock.now(), true);
    await this.#leaving.written();
    if (!context.isRunning) return;
    context.state = "stopped";
    context.options.recorder?.stopped();
    this.peers.exchanges.close();
    context.options.host.timer.clear();
    context.reporter.report({ type: "stopped" });
  }

  /**
   * Ends at once, as by a crash: the peers are not told, nothing more is written. Clients that wait are refused, with
   * what is certain of their commands.
   */
  halt(): void {
    if (!this.context.isRunning) return;
    this.context.state = "stopped";
    this.#end("stopping");
  }

  /** One turn. The order of the phases, and of the calls in each, is the order of the node's effects. */
  #runOnce(): void {
    const context = this.context;
    const now = context.clock.now();
    context.wallTime = context.clock.wallTime();
    context.reporter.turnBegins(now);
    this.#receive(now);
    this.#step(now);
    this.#send(now);
    if (this.#restartFromSnapshot()) return;
    this.#persist(now);
    // The write has failed. Such a storage cannot be trusted for reads either, so no entry is applied.
    if (!context.isRunning) return;
    this.#apply(now);
    this.#armTimer();
    context.reporter.turnEnds();
    this.#leaving.turned();
  }

  /** Phase 1: handles the queued events, and refuses waiting clients if this node cannot serve them. */
  #receive(now: number): void {
    const { directory } = this.peers;
    if (this.#writer.isEmpty) this.#disk.poll(now, this.#fetched.takesSpace);
    for (const event of this.context.takeEvents()) this.#dispatcher.dispatch(event, now);
    this.#dispatcher.reportDirectory(now);
    if (!directory.isLooking) this.#lookedAround.resolve();
    const { outside } = directory;
    if (outside !== null) this.clients.rejectAll((outcome) => notAMemberError(outside.message, outcome));
    this.#refuseAtOldProgram();
    if (outside === null && this.clients.timers.areAny) this.context.raft.step({ type: "stay-awake" }, now);
  }

  /** Phase 2: steps the core through expired deadlines and clients' requests, and queues the resulting work. */
  #step(now: number): void {
    const { raft, options } = this.context;
    // Deadlines come after messages: a deadline that passed while this node was paused proves nothing.
    if (now >= this.#deadline) raft.step({ type: "deadline" }, now);
    if (this.#writes.takeStall(now)) {
      options.recorder?.stalled();
      raft.step({ type: "storage-stalled" }, now);
    }
    this.clients.expire(now);
    this.clients.router.noticeLeader();
    // The cluster may have become quiet after a request came that still waits.
    if (raft.quiet && this.clients.waiting > 0) raft.step({ type: "wake" }, now);
    this.clients.router.route(now);
    this.#handleWork(raft.takeWork());
  }

  /** Phase 3: sends the queued messages. It precedes the write, so that all nodes write in parallel (thesis 10.2.1). */
  #send(now: number): void {
    const { majority, commits, exchanges } = this.peers;
    majority.poll(now);
    commits.poll(now);
    exchanges.settle(this.#writes.durable, now);
    if (!this.context.raft.quiet) exchanges.dial(now);
    this.#served.expire(now);
    this.backups.poll();
    this.#fetched.poll(now);
    exchanges.flush();
  }

  /** Ends this loop if a snapshot has arrived completely and no write is in flight. Returns whether it did. */
  #restartFromSnapshot(): boolean {
    const installSnapshot = this.#writer.startedAt === null ? this.#fetched.finish() : null;
    if (installSnapshot === null) return false;
    this.#startFrom(installSnapshot);
    return true;
  }

  /** Phase 4: starts one transaction and one sync for everything that is queued. Does not wait for the sync. */
  #persist(now: number): void {
    const becomesQuiet = this.#becomesQuiet();
    if (becomesQuiet) this.#applySome(now);
    this.#compaction.poll(now);
    const writesAt = this.context.clock.now();
    const isDue =
      this.#isNewlyBound() ||
      this.peers.history.needsWrite ||
      this.#compaction.needsWrite ||
      this.backups.needFlush ||
      this.#fetched.needsWrite ||
      this.#flushIsDue(writesAt);
    this.#writer.start(writesAt, becomesQuiet || isDue);
  }

  /** Phase 5: applies committed entries and answers their clients, while the sync is in flight. */
  #apply(now: number): void {
    const { clock, raft, applier, tail, catchUp } = this.context;
    const appliesAt = clock.now();
    this.#applySome(appliesAt);
    // The time spent on applying must not count as disk latency.
    this.#writer.excuse(clock.now() - appliesAt);
    catchUp.poll(now);
    tail.evict(Math.min(raft.durableIndex, applier.passed), raft.replicatedIndex);
  }

  /** Phase 6: schedules a turn for the earliest deadline. */
  #armTimer(): void {
    const { raft, applier, options } = this.context;
    const { exchanges } = this.peers;
    const at = Math.min(
      this.isQuiet ? Number.POSITIVE_INFINITY : this.#deadline,
      this.#writes.stallAt,
      this.#writer.startedAt === null ? applier.flushAt : Number.POSITIVE_INFINITY,
      this.clients.deadline,
      exchanges.replyAt,
      raft.quiet ? Number.POSITIVE_INFINITY : exchanges.askAt,
      this.#leaving.deadline,
      this.#fetched.restsUntil,
    );
    options.host.timer.set(at, () => this.context.schedule());
  }

  /** A program that does not know all commands of the log could answer with wrong data. */
  #refuseAtOldProgram(): void {
    const { applier, reporter } = this.context;
    const { problem } = applier;
    if (problem === null) return;
    if (!this.#isTooOld) reporter.report({ type: "program-too-old", problem });
    this.#isTooOld = true;
    this.clients.rejectAll((outcome) => oldProgramError(problem, outcome));
  }

  /**
   * True in the turn in which the node becomes quiet. All applied state is written then, because an object that lost its
   * memory serves reads from storage alone.
   */
  #becomesQuiet(): boolean {
    const wasQuiet = this.#wasQuiet;
    this.#wasQuiet = this.context.raft.quiet;
    return !wasQuiet && this.#wasQuiet;
  }

  /** The cluster that this node is bound to is not in its storage yet. */
  #isNewlyBound(): boolean {
    return this.context.log.clusterId === null && this.peers.directory.clusterId !== null;
  }

  /** A node may be quiet while its last write is under way: what that write lacks follows at once. */
  #flushIsDue(now: number): boolean {
    const { raft, applier } = this.context;
    return raft.quiet ? applier.isDirty : now >= applier.flushAt;
  }

  #handleWork(work: Work): void {
    const { raft, options } = this.context;
    this.#deadline = work.deadline;
    const staged = this.#writes.stage(work.persist);
    options.recorder?.worked(work, staged?.entries ?? []);
    this.#report(work.trace, staged?.entries ?? null);
    this.#writes.dispatch(work, staged);
    if (work.commit) this.#commit(work.commit.first, work.commit.last);
    for (const { readId, readIndex } of work.reads) this.clients.reads.recordOutcome(readId, readIndex);
    if (raft.hardStateIsDurable()) this.context.view = raft.view();
  }

  #report(traces: readonly RaftTrace[], appended: readonly LogEntry[] | null): void {
    const { raft, reporter } = this.context;
    const { directory, history } = this.peers;
    const { role, term, configuration, configurationIndex } = raft;
    for (const trace of traces) {
      if (trace.type === "configuration" || trace.type === "truncated") {
        directory.setConfiguration(configurationIndex === 0 ? null : configuration);
        this.clients.newerCommands.noticeConfiguration();
      }
      if (trace.type === "follower-lost-entries")
        history.recordLoss(directory.storeIdOf(trace.peer), trace.index);
      if (trace.type === "truncated") this.clients.undecidedCommands.replacedFrom(trace.from);
      reporter.report(trace);
    }
    if (appended) reporter.appended(appended, role === "Leader" ? term : null);
  }

  #commit(first: LogIndex, last: LogIndex): void {
    const { raft, applier, tail, reporter } = this.context;
    const { directory } = this.peers;
    applier.commitTo(last);
    const { committedConfiguration: committed, configurationIndex, role } = raft;
    if (committed && directory.clusterId === null) directory.bind(committed.clusterId);
    if (committed && configurationIndex >= first) directory.setCommitted(committed);
    const end = tail.ordinalAfter(last);
    const commands = { count: end - tail.ordinalAfter(first - 1), ordinal: end - 1 };
    reporter.committed(commands, role === "Leader", () => tail.range(first, last));
  }

  #applySome(now: number): void {
    const { applier, reporter, options } = this.context;
    const { commands, reads, router, timers, renewals, newerCommands } = this.clients;
    const { applied: before, level } = applier;
    applier.applySome(now, (entry, result) => {
      commands.complete(entry, router.served.leader, result);
      reporter.applied(entry);
    });
    const { applied, problem } = applier;
    if (applied > before || problem !== null) router.noticeApplied(now);
    options.recorder?.applied(applied);
    reads.release(applied, options.recorder);
    timers.noticeApplied();
    renewals.noticeApplied();
    if (timers.areAny) this.context.wake();
    if (applier.level > level) newerCommands.noticeConfiguration();
    if (applier.isBehind || (problem !== null && !this.#isTooOld)) this.context.schedule();
  }

  /** Inside the write's transaction. */
  #flush(all: boolean): void {
    const { log, applier } = this.context;
    const { directory, history } = this.peers;
    if (directory.clusterId !== null && this.#isNewlyBound()) log.bindCluster(directory.clusterId);
    const { needsFlush } = this.#compaction;
    applier.flush(all || needsFlush || this.backups.needFlush);
    this.#compaction.write(needsFlush);
    this.#fetched.write();
    history.save(all);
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
    this.#served.close();
    this.backups.close();
    this.context.tail.close();
    this.peers.exchanges.close();
    this.context.options.host.timer.clear();
    this.clients.rejectAll((outcome) => unavailableError(code, this.context.id, outcome));
    this.#leaving.turned();
  }
}
