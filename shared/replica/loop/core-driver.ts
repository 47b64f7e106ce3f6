import type { Raft } from "../../raft/raft.ts";
import type { LogIndex, Message, RaftTrace } from "../../raft/types.ts";
import type { DurableView } from "../durable-view.ts";
import type { Lifecycle } from "../hibernation.ts";
import { followMembers } from "../hibernation.ts";
import type { CatchUp } from "../log/catch-up.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { Members, Outbox } from "../neighbors.ts";
import type { CpuWatch } from "../observe/cpu-watch.ts";
import type { NodeReporter } from "../observe/node-reporter.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Reads } from "../reads/reads.ts";
import type { Services } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { LoopInput, RpcFailed } from "../turns.ts";
import type { PersistAndSend } from "./persist-and-send.ts";

interface DriverParts {
  readonly applier: Applier;
  readonly catchUp: CatchUp;
  readonly cpuWatch: CpuWatch;
  readonly durable: DurableView;
  readonly lifecycle: Lifecycle;
  readonly members: Members;
  readonly options: ReplicaOptions;
  readonly outbox: Outbox;
  readonly persistAndSend: PersistAndSend;
  readonly raft: Raft;
  readonly reads: Reads;
  readonly reporter: NodeReporter;
  readonly services: Services;
  readonly tail: LogTail;
}

/** Feeds the core a turn's input and its deadline, and hands out the work that results. */
export class CoreDriver {
  /** When the core needs its next turn, unless it is quiesced. */
  deadline = 0;
  readonly #parts: DriverParts;

  constructor(parts: DriverParts) {
    this.#parts = parts;
  }

  /** Passes one input to the core, or to the services that handle it. */
  dispatch(input: LoopInput, now: number): void {
    const { options, persistAndSend, raft, reporter, services } = this.#parts;
    switch (input.type) {
      case "RequestVote":
      case "RequestVoteResponse":
      case "AppendEntries":
      case "AppendEntriesResponse":
      case "TimeoutNow":
      case "ReadIndex":
      case "ReadIndexResponse":
        reporter.counters.messages++;
        this.#receive(input, now);
        return;
      case "persisted":
        persistAndSend.recordDurable(input.number);
        options.recorder?.durable(input.number);
        raft.step(input, now);
        persistAndSend.sendWaiting();
        return;
      case "wake":
      case "peer-lost":
      case "transfer":
        raft.step(input, now);
        return;
      case "rpc-failed":
        this.#recordFailure(input, now);
        return;
      case "task":
        input.run(now);
        return;
      default:
        if (input.type === "Forward" || input.type === "ForwardResponse") reporter.counters.messages++;
        services.deliver(input, now);
    }
  }

  #receive(received: Message, now: number): void {
    const { catchUp, members, raft, services } = this.#parts;
    const message = members.screen(received);
    if (message === null) return;
    services.deliver(message, now);
    raft.step({ type: "message", message }, now);
    if (message.type === "AppendEntries") catchUp.recordAppend(message, now);
  }

  #recordFailure(failure: RpcFailed, now: number): void {
    const { outbox, raft, services } = this.#parts;
    const { peer, hasPayload, isSameLoss } = failure;
    // On a slow link a heartbeat may fail while entries are still being sent. That does not make the peer unreachable: the
    // entries are lost only if their own RPC fails.
    const isBesideEntries = raft.role === "Leader" && outbox.isSendingTo(peer) && !hasPayload;
    if (!isSameLoss && !isBesideEntries) raft.step({ type: "unreachable", peer }, now);
    services.emit("rpcFailed", failure, now);
  }

  /** Tells the core about the time that has passed: its own deadline, and a write that has stalled. */
  tick(now: number): void {
    const { cpuWatch, durable, options, outbox, persistAndSend, raft, services } = this.#parts;
    if (now >= this.deadline) {
      for (const { id: peer } of durable.view.peers)
        if (outbox.isSendingTo(peer)) raft.step({ type: "sending", peer }, now);
      if (options.host.clock.busyMs) raft.step({ type: "slowed", ms: cpuWatch.slowedMs }, now);
      raft.step({ type: "deadline" }, now);
      services.emit("deadline", now);
    }
    if (persistAndSend.takeStall(now)) {
      options.recorder?.stalled();
      raft.step({ type: "storage-stalled" }, now);
    }
  }

  /**
   * Takes the core's output of this turn: its write, messages, events, commits and confirmed reads. `hadTimer`: the loop's
   * timer was set for the core's deadline. Otherwise a missed deadline does not show that the process was paused.
   */
  takeWork(hadTimer: boolean): void {
    const { durable, options, outbox, persistAndSend, raft, reads, reporter } = this.#parts;
    const all = raft.takeWork(outbox.pipelinesTo);
    const work = hadTimer ? all : { ...all, trace: all.trace.filter(({ type }) => type !== "late-wake") };
    this.deadline = work.deadline;
    const staged = persistAndSend.stage(work.persist);
    options.recorder?.worked(work, staged?.entries ?? []);
    for (const trace of work.trace) this.#report(trace);
    if (staged) reporter.appended(staged.entries, raft.role === "Leader" ? raft.term : null);
    persistAndSend.dispatch(work, staged);
    if (work.commit) this.#commit(work.commit.first, work.commit.last);
    for (const { readId, readIndex } of work.reads) reads.recordOutcome(readId, readIndex);
    durable.refresh();
  }

  #report(trace: RaftTrace): void {
    const { lifecycle, options, raft, reporter, services } = this.#parts;
    if (trace.type === "configuration" || trace.type === "truncated") {
      services.emit("configuration");
      followMembers(lifecycle, options, raft.configuration);
    }
    if (trace.type === "truncated") services.emit("truncated", trace.from);
    if (trace.type === "follower-lost-entries") services.emit("followerLostEntry", trace.peer, trace.index);
    reporter.report(trace);
  }

  #commit(first: LogIndex, last: LogIndex): void {
    const { applier, members, raft, reporter, services, tail } = this.#parts;
    applier.commitTo(last);
    const { committedConfiguration: committed } = raft;
    if (committed && (raft.configurationIndex >= first || members.clusterId === null))
      services.emit("configurationCommitted", committed);
    const end = tail.commandIndexAfter(last);
    const commands = { count: end - tail.commandIndexAfter(first - 1), ordinal: end - 1 };
    reporter.committed(commands, raft.role === "Leader", () => tail.range(first, last));
  }
}
