import type { Raft } from "../../raft/raft.ts";
import type { LogIndex } from "../../raft/types.ts";
import { DEFAULT_MAX_WAITS } from "../defaults.ts";
import type { DurableView } from "../durable-view.ts";
import type { KnownLeader } from "../known-leader.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { Availability } from "../neighbors.ts";
import type { Load } from "../observe/load.ts";
import type { NodeReporter } from "../observe/node-reporter.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Policy } from "../policy.ts";
import type { Clock } from "../ports.ts";
import type { RequestChecks } from "../request-checks.ts";
import type { ReadOptions, ReadPoint, Subscribe, Undecided, WaitEnd, WaitOptions } from "../requests.ts";
import type { EventHandlers, Service, Services } from "../services.ts";
import { ANY_INDEX, NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { MachineKind } from "../state-machine/kind.ts";
import type { Turns } from "../turns.ts";
import { BlockingReads } from "./blocking-reads.ts";
import type { QueuedRead } from "./read-index-queue.ts";
import { ReadIndexQueue } from "./read-index-queue.ts";
import type { UndecidedCommands } from "./undecided-commands.ts";

interface ReadParts {
  readonly applier: Applier;
  readonly availability: Availability;
  readonly checks: RequestChecks;
  readonly clock: Clock;
  readonly durable: DurableView;
  readonly kind: MachineKind;
  readonly knownLeader: KnownLeader;
  readonly load: Load;
  readonly options: ReplicaOptions;
  readonly raft: Raft;
  readonly reporter: NodeReporter;
  readonly rpcBase: number;
  readonly services: Services;
  readonly tail: LogTail;
  readonly turns: Turns;
  readonly undecided: UndecidedCommands;
}

/** Clients' reads: linearizable, blocking and stale. */
export class Reads implements Service {
  waiting = 0;
  dueAt: number = NEVER;
  awaitedIndex: LogIndex | null = null;
  readonly on: EventHandlers = {
    leader: () => {
      this.#queue.recordLeaderChange();
      this.#plan();
    },
    reject: (errorOf) => {
      this.#queue.rejectAll(errorOf("none"));
      this.#plan();
    },
  };
  readonly blocking: BlockingReads;
  readonly #parts: ReadParts;
  readonly #queue: ReadIndexQueue;

  constructor(parts: ReadParts) {
    const { availability, options, rpcBase, services } = parts;
    this.#parts = parts;
    this.#queue = new ReadIndexQueue(rpcBase, () => availability.whyNoAnswer());
    this.blocking = services.attach(new BlockingReads(options.maxWaits ?? DEFAULT_MAX_WAITS));
  }

  /**
   * See `NodeApi.read`. After the read index is applied, `policy` prepares the state for the caller, for example by deleting
   * expired keys. Omit it to wait only for the read index.
   */
  async read(options: ReadOptions, policy?: Policy): Promise<ReadPoint> {
    const { applier, checks, clock, knownLeader, load, reporter, tail, turns } = this.#parts;
    const refusal = checks.refusalOf(options, this.waiting);
    if (refusal) throw refusal;
    reporter.counters.reads++;
    load.reads++;
    const deadline = clock.now() + options.timeoutMs;
    await new Promise<void>((resolve, reject) => {
      this.add({ deadline, resolve, reject });
      turns.schedule();
    });
    const preparing = policy?.prepareRead?.(options, deadline);
    const prepared = preparing instanceof Promise ? await preparing : preparing;
    return { ordinal: tail.commandIndexAfter(applier.applied) - 1, ...knownLeader.served, ...prepared };
  }

  /** Resolves with whether a majority has confirmed the leader in time. This wakes the cluster, and may cause an election. */
  confirmLeader(timeoutMs: number): Promise<boolean> {
    return this.read({ timeoutMs, forward: true }).then(
      () => true,
      () => false,
    );
  }

  /** See `NodeApi.wait`. */
  wait(subscribe: Subscribe, options: WaitOptions): Promise<WaitEnd> {
    const { availability, clock, turns } = this.#parts;
    const blocker = availability.blockerOf("wait");
    if (blocker !== null) return Promise.reject(blocker.errorOf("none"));
    const soonest = this.blocking.dueAt;
    const ended = this.blocking.add(subscribe, options, clock.now());
    // Schedule a turn, which arms the timer for the earlier deadline.
    if (this.blocking.dueAt < soonest) turns.schedule();
    return ended;
  }

  /** See `NodeApi.undecided`. */
  undecided(): Undecided | null {
    const { checks, load, turns, undecided } = this.#parts;
    checks.require("staleRead", "none");
    load.reads++;
    if (undecided.isEmpty) return null;
    // Wake the node, because in the quiesced state it does not learn which entries were committed.
    turns.wake();
    return undecided;
  }

  /** Queues a linearizable read without any check. `resolve` is called during a turn. */
  add(read: QueuedRead): void {
    this.#queue.add(read);
    this.#plan();
  }

  /** Asks the leader for one read index for all waiting reads, if that is due. */
  ask(now: number): void {
    const { raft } = this.#parts;
    if (!this.#queue.isDue(now) || raft.leader === null) return;
    raft.step({ type: "read", readId: this.#queue.start(now) }, now);
    this.#plan();
  }

  /** See `ReadIndexQueue.recordOutcome`. */
  recordOutcome(readId: number, readIndex: LogIndex | null): void {
    this.#queue.recordOutcome(readId, readIndex);
    this.#plan();
  }

  run(now: number): void {
    this.#queue.expire(now, this.#parts.durable.view.leader);
    this.#plan();
  }

  applied(): void {
    const { applier, kind, options, turns } = this.#parts;
    if (this.#queue.release(applier.applied, options.recorder, kind.costs?.readsPerTurn)) turns.schedule();
    this.#plan();
  }

  #plan(): void {
    this.waiting = this.#queue.count;
    this.dueAt = this.#queue.deadline;
    this.awaitedIndex = this.waiting > 0 ? ANY_INDEX : null;
  }
}
