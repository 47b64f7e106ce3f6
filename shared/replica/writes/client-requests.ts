import type { RaftLiteError } from "../../errors.ts";
import type { Blocker } from "../../health/conditions.ts";
import { CHECKS, NodeConditions } from "../../health/conditions.ts";
import { MemberRequests } from "../../membership/member-requests.ts";
import { VersionGate } from "../../membership/version-gate.ts";
import type { Peers } from "../../node/peers.ts";
import { Alarms } from "../../programs/objects/alarms.ts";
import { IMPORT_SCHEMA } from "../../programs/objects/command-runner.ts";
import { ObjectPolicy } from "../../programs/objects/object-policy.ts";
import { executeSeeded } from "../../programs/seeded-commands.ts";
import { CLUSTER_VERSION_WITH_EXPIRY } from "../../raft/cluster-version.ts";
import type { IdempotencyKey } from "../../storage/entry.ts";
import { SEED_MARK } from "../../storage/entry.ts";
import { ExpiredReads } from "../../store/expiry/expired-reads.ts";
import { KeyExpiry } from "../../store/expiry/key-expiry.ts";
import { StorePolicy } from "../../store/store-policy.ts";
import { differ, fingerprintOf } from "../dedup/fingerprint.ts";
import { DEFAULT_MAX_WAITING_BYTES, DEFAULT_MAX_WAITS } from "../defaults.ts";
import type { NodeContext, Uses } from "../node-context.ts";
import { BlockingReads } from "../reads/blocking-reads.ts";
import { ReadIndexQueue } from "../reads/read-index-queue.ts";
import { UndecidedCommands } from "../reads/undecided-commands.ts";
import {
  keyReusedError,
  MAX_WAITING,
  notLeaderError,
  overloadedError,
  queueTimeoutError,
  resultLostError,
  tooLargeError,
} from "../refusals.ts";
import type {
  CommandOutcome,
  ReadOptions,
  ReadPoint,
  RequestOptions,
  Subscribe,
  Undecided,
  WaitEnd,
  WaitOptions,
} from "../requests.ts";
import type { Command } from "../state-machine/command.ts";
import { unknownCommandError } from "../state-machine/common-version.ts";
import { ProgramCompatibility } from "../state-machine/fitness.ts";
import type { TimedWork } from "../timers/host-alarm.ts";
import { LeaderTimers } from "../timers/leader-timers.ts";
import { Renewals } from "../timers/renewals.ts";
import type { AdmissionPolicy } from "./admission-policy.ts";
import { callRefusal, isSameKind, MAX_CALLS } from "./call-admission.ts";
import { CommandRouter } from "./command-router.ts";
import { CustomPolicy } from "./custom-policy.ts";
import { PendingProposals } from "./pending-proposals.ts";
import type { QueuedWrite } from "./write-queue.ts";
import { WriteQueue } from "./write-queue.ts";

type RequestsContext = Uses<
  | "applier"
  | "clock"
  | "diskQuota"
  | "entryTime"
  | "isRunning"
  | "kind"
  | "logTime"
  | "options"
  | "raft"
  | "reporter"
  | "schedule"
  | "tail"
  | "view"
  | "wake"
>;

/** Room for a 1 MiB value, a key and metadata. A command must fit into one exchange in every encoding. */
const MAX_COMMAND_BYTES = (1 << 20) + (64 << 10);

function policyOf(context: Readonly<NodeContext>, peers: Peers): AdmissionPolicy {
  switch (context.kind.type) {
    case "store":
      return new StorePolicy(context, peers, context.kind);
    case "object":
      return new ObjectPolicy(context, peers, context.kind);
    case "custom":
      return new CustomPolicy(context, peers);
  }
}

/** Accepts client requests, or rejects them at once. Accepted requests are answered later, by the node's loop. */
export class ClientRequests {
  readonly commands: PendingProposals;
  /** null in a Durable Object, which has too little memory to hold writes back. */
  readonly writeQueue: WriteQueue | null;
  readonly reads: ReadIndexQueue;
  readonly blockingReads: BlockingReads;
  readonly members: MemberRequests;
  readonly timers: LeaderTimers;
  readonly renewals: Renewals;
  readonly router: CommandRouter;
  readonly policy: AdmissionPolicy;
  readonly undecidedCommands: UndecidedCommands;
  readonly versionGate: VersionGate;
  readonly compatibility: ProgramCompatibility;
  readonly conditions: NodeConditions;
  /** An object's alarm (`defineObject`), or a store's expiries once its log is at their cluster version. Otherwise null. */
  timedWork: TimedWork | null;
  /** Set together with a store's `timedWork`. */
  #expiredReads: ExpiredReads | null = null;
  readonly #context: RequestsContext;
  readonly #peers: Peers;

  constructor(context: Readonly<NodeContext>, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
    const { id, options } = context;
    this.undecidedCommands = new UndecidedCommands(context.tail, () => context.applier.applied);
    this.compatibility = new ProgramCompatibility(context, this.undecidedCommands);
    this.conditions = new NodeConditions(context, peers, this.compatibility);
    const whyNoAnswer = () => this.conditions.whyNoAnswer();
    this.commands = new PendingProposals(id, null, whyNoAnswer, (reason, command) =>
      this.router.outcomeOfRefusal(reason, command),
    );
    this.writeQueue = options.isDurableObject ? null : new WriteQueue(context);
    this.reads = new ReadIndexQueue(context.rpcBase, whyNoAnswer);
    this.blockingReads = new BlockingReads(options.maxWaits ?? DEFAULT_MAX_WAITS);
    this.members = new MemberRequests(context, peers, this.conditions);
    this.timers = new LeaderTimers(context, this.reads);
    this.policy = policyOf(context, peers);
    this.renewals = new Renewals(context, peers, this.timers, this.conditions, this.policy);
    this.router = new CommandRouter(context, peers, this, this.policy);
    this.versionGate = new VersionGate(context, this, peers);
    this.timedWork = this.policy instanceof ObjectPolicy ? new Alarms(context, this, this.policy) : null;
    this.noticeConfiguration();
  }

  /** Follows the newest configuration in the log. A store that has never had an expiring key spends nothing on expiries. */
  noticeConfiguration(): void {
    const { kind, raft } = this.#context;
    this.versionGate.noticeConfiguration();
    if (kind.type !== "store" || (raft.configuration?.level ?? 0) < CLUSTER_VERSION_WITH_EXPIRY) return;
    this.timedWork ??= new KeyExpiry(this.#context, this, kind);
    this.#expiredReads ??= new ExpiredReads(this.#context, this.renewals, kind.expiries);
  }

  execute(schema: number, bytes: Uint8Array, options: RequestOptions): Promise<CommandOutcome> {
    const command = { schema, bytes };
    const { kind } = this.#context;
    if (options.call === undefined && kind.type === "custom" && kind.drawsRandom)
      return executeSeeded(this.#context, options, (seeded) => this.accept(command, seeded));
    const { mayWait, waitedMs, connection } = options;
    const queue = mayWait && waitedMs === undefined ? this.writeQueue : null;
    const isLarge = queue?.isLarge(command) === true;
    if (!isLarge && !(connection && queue?.hasWritesOf(connection))) return this.accept(command, options);
    const start = (later: RequestOptions) => this.accept(command, later);
    return this.queueWrite({
      kind: isLarge ? "large" : "small",
      bytes: bytes.length,
      options,
      start,
    });
  }

  /** Makes a command pending, once it has passed the write queue. */
  accept(command: Command, options: RequestOptions): Promise<CommandOutcome> {
    const { schema, bytes } = command;
    const { reporter, clock, options: own } = this.#context;
    const { call: given, forward } = options;
    const call = given && {
      id: given.id,
      until: given.until,
      fingerprint: given.fingerprint ?? fingerprintOf(schema, bytes),
    };
    if (call !== undefined && this.hasApplied(call)) return this.#repeat(call, schema);
    const size = schema === IMPORT_SCHEMA && !forward ? 0 : bytes.length;
    const refusal = this.#refusal(options, this.commands.count, size) ?? (call && this.#callRefusal(call));
    if (refusal) return Promise.reject(refusal);
    if (own.stateMachine.since?.(schema, bytes) === null)
      return Promise.reject(unknownCommandError(own.stateMachine, command));
    const queue =
      options.waitedMs !== undefined && this.writeQueue?.isLarge(command) ? this.writeQueue : null;
    if (this.versionGate.requirementOf(command, options) !== null) {
      const held = this.versionGate.execute(command, options);
      queue?.countHeld(command, held);
      return held;
    }
    reporter.counters.commands++;
    const { promise: outcome, resolve, reject } = Promise.withResolvers<CommandOutcome>();
    const deadline = clock.now() + options.timeoutMs;
    const pending = this.commands.add({ schema, bytes, size, deadline, forward, call, resolve, reject });
    if (options.isDeferrable) this.router.defer(pending, clock.now());
    this.#context.schedule();
    queue?.track(command, options, outcome);
    return outcome;
  }

  /** See `NodeApi.queueWrite`. */
  async queueWrite(write: QueuedWrite): Promise<CommandOutcome> {
    const { kind, bytes, options, start } = write;
    const { call } = options;
    const queue = this.writeQueue;
    if (queue === null || (call !== undefined && this.hasApplied(call))) return await start(options);
    const waiting = kind === "small" ? queue.small : queue.large;
    const refusal =
      this.#refusal(options, this.commands.count + waiting.count, bytes, waiting.bytes) ??
      (call && this.#callRefusal(call));
    if (refusal) throw refusal;
    return await queue.add(write);
  }

  /** False once the loop has halted, because the lookup may read rows that a snapshot has replaced. */
  hasApplied(call: IdempotencyKey): boolean {
    return this.#context.isRunning && this.#context.applier.dedup.calls.indexOf(call.id) !== undefined;
  }

  #callRefusal(call: IdempotencyKey): RaftLiteError | null {
    const { applier, kind, options } = this.#context;
    if (call.id.startsWith(SEED_MARK)) return null;
    // Only an object takes remote calls.
    if (kind.type === "object" && applier.dedup.calls.isKeyTaken(call.id)) return keyReusedError();
    const times = { applied: applier.appliedTime, current: this.#context.logTime() };
    return callRefusal(
      call,
      applier.dedup.calls,
      times,
      MAX_CALLS[options.isDurableObject ? "durableObject" : "process"],
    );
  }

  /** Answers the retry of an applied call with the call's original result. */
  async #repeat({ id, fingerprint }: IdempotencyKey, schema: number): Promise<CommandOutcome> {
    const { applier, view } = this.#context;
    this.#refuseIf(CHECKS.repeat, "unknown");
    if (differ(applier.dedup.calls.fingerprintOf(id), fingerprint)) throw keyReusedError();
    const first = applier.dedup.calls.outcomeOf(id);
    if (first === null) throw resultLostError();
    const { schema: logged = schema, ...outcome } = first;
    if (!isSameKind(schema, logged)) throw keyReusedError();
    return { ...outcome, leader: view.leader ?? this.router.served.leader, time: this.#context.logTime() };
  }

  async read(options: ReadOptions): Promise<ReadPoint> {
    const refusal = this.#refusal(options, this.reads.count);
    if (refusal) throw refusal;
    const { reporter, clock, tail, applier } = this.#context;
    reporter.counters.reads++;
    if (this.writeQueue) this.writeQueue.reads++;
    const { keys, timeoutMs } = options;
    const deadline = clock.now() + timeoutMs;
    await new Promise<void>((resolve, reject) => {
      this.reads.add({ deadline, resolve, reject });
      this.#context.schedule();
    });
    const prepared = keys && this.#expiredReads?.prepare(keys, deadline, timeoutMs);
    const expiry = prepared instanceof Promise ? await prepared : prepared;
    return { ordinal: tail.commandIndexAfter(applier.applied) - 1, ...this.router.served, ...expiry };
  }

  renew(name: string, options: RequestOptions): Promise<void> {
    const refusal = this.#refusal(options, this.renewals.count);
    if (refusal) return Promise.reject(refusal);
    if (this.writeQueue) this.writeQueue.reads++;
    return new Promise((resolve, reject) => {
      const deadline = this.#context.clock.now() + options.timeoutMs;
      this.renewals.add({ names: [name], deadline, resolve, reject });
      this.#context.schedule();
    });
  }

  wait(subscribe: Subscribe, options: WaitOptions): Promise<WaitEnd> {
    const blocker = this.conditions.firstOf(CHECKS.wait);
    if (blocker !== null) return Promise.reject(this.conditions.errorOf(blocker, "none"));
    const soonest = this.blockingReads.deadline;
    const ended = this.blockingReads.add(subscribe, options, this.#context.clock.now());
    // Schedule a turn, which arms the timer for the earlier deadline.
    if (this.blockingReads.deadline < soonest) this.#context.schedule();
    return ended;
  }

  undecided(): Undecided | null {
    this.#refuseIf(CHECKS.staleRead, "none");
    if (this.writeQueue) this.writeQueue.reads++;
    if (this.undecidedCommands.isEmpty) return null;
    // Wake the node, because in the quiesced state it does not learn which entries were committed.
    this.#context.wake();
    return this.undecidedCommands;
  }

  /**
   * Throws `no-data` 503 if this node has not received the cluster's data yet, so that its local state would wrongly look
   * empty or incomplete.
   */
  requireData(): void {
    this.#refuseIf(CHECKS.staleBackup, "none");
  }

  /** Checks the conditions in `row` (a list from `CHECKS`), and throws the error for the first one that is true. */
  #refuseIf(row: readonly Blocker[], outcome: "none" | "unknown"): void {
    const blocker = this.conditions.firstOf(row);
    if (blocker === null) return;
    // A quiesced node must wake to receive the data.
    if (blocker.name === "no-data") this.#context.wake();
    throw this.conditions.errorOf(blocker, outcome);
  }

  /** `waiting` counts the pending requests of the same kind, and `queuedBytes` those in the write queue. */
  #refusal(options: RequestOptions, waiting: number, bytes = 0, queuedBytes = 0): RaftLiteError | null {
    const { view } = this.#context;
    const blocker = this.conditions.firstOf(CHECKS.request);
    if (blocker !== null) return this.conditions.errorOf(blocker, "none");
    if (bytes > MAX_COMMAND_BYTES) return tooLargeError(bytes, MAX_COMMAND_BYTES);
    const { role, leader } = view;
    if (!options.forward && role !== "Leader") {
      // Wake a quiesced cluster, because this client needs a leader.
      this.#context.wake();
      const { directory } = this.#peers;
      return notLeaderError(leader, leader && directory.known.addressOf(leader), () =>
        this.conditions.whyNoLeader(),
      );
    }
    return waiting >= MAX_WAITING ? overloadedError(waiting) : this.refusalOfBytes(bytes, queuedBytes);
  }

  /** Returns the 429 that a write of this size would get now, or null. */
  refusalOfBytes(
    bytes: number,
    queuedBytes: number = this.writeQueue?.large.bytes ?? 0,
  ): RaftLiteError | null {
    const maxBytes = this.#context.options.maxWaitingBytes ?? DEFAULT_MAX_WAITING_BYTES;
    return this.commands.bytes + queuedBytes + bytes > maxBytes ? overloadedError(this.waiting) : null;
  }

  /** Commands, reads and renewals that wait for their answer. */
  get waiting(): number {
    return this.commands.count + (this.writeQueue?.size ?? 0) + this.reads.count + this.renewals.count;
  }

  /** The earliest timeout or retry of a pending request. */
  get deadline(): number {
    return Math.min(
      this.router.deadline,
      this.commands.deadline,
      this.writeQueue?.deadline ?? Number.POSITIVE_INFINITY,
      this.reads.deadline,
      this.blockingReads.deadline,
      this.members.deadline,
      this.renewals.deadline,
      this.timers.deadline,
      this.timedWork?.deadline ?? Number.POSITIVE_INFINITY,
    );
  }

  /** Rejects requests that have timed out, and retries those that the leader has not answered. */
  expire(now: number): void {
    const { leader } = this.#context.view;
    this.commands.expire(now, leader);
    if (this.writeQueue?.size)
      this.writeQueue.poll(now, () => queueTimeoutError(leader, this.conditions.whyNoAnswer()));
    this.commands.retry(now, this.#peers.rpc.isForwarding);
    this.reads.expire(now, leader);
    this.blockingReads.expire(now);
    this.members.poll(now);
    this.renewals.poll(now);
    // Propose timer expiries last, so that the renewals of this loop turn can still prevent them.
    this.timers.proposeDue(now);
  }

  /** Rejects all pending requests. `error` gets the known outcome of each. */
  rejectAll(error: (outcome: "none" | "unknown") => RaftLiteError): void {
    this.commands.rejectAll(error);
    this.writeQueue?.rejectAll(error("none"));
    this.reads.rejectAll(error("none"));
    this.blockingReads.rejectAll(error("none"));
    this.renewals.rejectAll(error);
    this.members.rejectAll(error("unknown"));
  }
}
