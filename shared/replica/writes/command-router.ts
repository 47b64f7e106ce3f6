import type { RaftLiteError } from "../../errors.ts";
import type { NodeConditions } from "../../health/conditions.ts";
import type { Peers } from "../../node/peers.ts";
import { IMPORT_SCHEMA } from "../../programs/objects/command-runner.ts";
import { generationOf, hasNode } from "../../raft/configuration.ts";
import type { NodeId, Term } from "../../raft/types.ts";
import type { IdempotencyKey, Origin, Payload } from "../../storage/entry.ts";
import { originOfCall } from "../../storage/entry.ts";
import { DEFAULT_MAX_WAITING_BYTES } from "../defaults.ts";
import type { Forward, ForwardResult } from "../messages.ts";
import type { Uses } from "../node-context.ts";
import type { BlockingReads } from "../reads/blocking-reads.ts";
import type { ReadIndexQueue } from "../reads/read-index-queue.ts";
import { deposedError, MAX_WAITING, overloadedError } from "../refusals.ts";
import type { CommandOutcome } from "../requests.ts";
import { WORK_PER_TURN } from "../state-machine/work.ts";
import type { AdmissionPolicy, Appended } from "./admission-policy.ts";
import { BYTES_PER_COMMAND, ForwardQueue } from "./forward-queue.ts";
import { outcomeOf } from "./open-rpcs.ts";
import type { PendingCommand } from "./pending-command.ts";
import type { PendingProposals } from "./pending-proposals.ts";
import { ProposalBatcher } from "./proposal-batcher.ts";
import { UnappliedCommands } from "./unapplied-commands.ts";

type RouterContext = Uses<
  "applier" | "incarnations" | "log" | "options" | "raft" | "schedule" | "tail" | "entryTime" | "view"
>;
type RouterPeers = Pick<Peers, "directory" | "health" | "rpc">;

const BOOTS_PER_GENERATION = 2 ** 32;

interface WaitingClients {
  readonly conditions: NodeConditions;
  readonly commands: PendingProposals;
  readonly reads: ReadIndexQueue;
  readonly blockingReads: BlockingReads;
}

type ProposedCommand = Pick<Payload, "schema" | "bytes"> & { readonly call?: IdempotencyKey | undefined };

type Proposed = Appended | { readonly outcome: "applied" };

/**
 * Routes commands and reads to the leader: into this node's own log, or to the node that leads. A leader appends a
 * command once, however often and by whichever path it arrives.
 */
export class CommandRouter {
  readonly #context: RouterContext;
  readonly #peers: RouterPeers;
  readonly #clients: WaitingClients;
  readonly #batcher: ProposalBatcher;
  readonly #policy: AdmissionPolicy;
  #routedAt = 0;
  #noticed: { readonly term: Term; readonly leader: NodeId | null; readonly leads: boolean } | null = null;
  #served: { readonly term: Term; readonly leader: NodeId } = { term: 0, leader: "" };
  /** At a leader: commands in the log that are not applied yet. A duplicate of one is not appended. */
  #unapplied: UnappliedCommands | null = null;
  /** The newest `Forward` message received from each node, so that a late duplicate is ignored. */
  readonly #forwards = new Map<
    NodeId,
    { readonly boot: number; readonly call: number; readonly floor: number }
  >();
  readonly #queued: ForwardQueue;
  /** Whether the policy's backlog was full after the last command. New commands must then queue behind those that wait. */
  #isBraking = false;
  /** Whether this node's own commands get the next room in the backlog. They take turns with the forwarded ones. */
  #isOwnTurn = false;

  constructor(context: RouterContext, peers: RouterPeers, clients: WaitingClients, policy: AdmissionPolicy) {
    this.#policy = policy;
    this.#context = context;
    this.#peers = peers;
    this.#clients = clients;
    this.#batcher = new ProposalBatcher(context, clients.commands, peers.rpc);
    // Leave room for all pending commands of every peer, because later commands would overtake a dropped one.
    const { maxWaitingBytes = DEFAULT_MAX_WAITING_BYTES } = context.options;
    const perPeer = maxWaitingBytes + MAX_WAITING * BYTES_PER_COMMAND;
    this.#queued = new ForwardQueue(() => Math.max(1, context.view.peers.length) * perPeer);
  }

  /** When to send the commands that the last loop turn held back. That time may already have passed. */
  get deadline(): number {
    const { holdUntil, hasUnsent } = this.#clients.commands;
    if (!hasUnsent) return Number.POSITIVE_INFINITY;
    const { role, leader } = this.#context.raft;
    const forwards = role !== "Leader" && leader !== null;
    const until = Math.max(holdUntil, forwards ? this.#peers.rpc.forwardsAt(leader) : this.#batcher.until);
    return until > this.#routedAt ? until : Number.POSITIVE_INFINITY;
  }

  /** The last known leader and its term, for responses to clients. */
  get served(): { readonly term: Term; readonly leader: NodeId } {
    return this.#served;
  }

  /** Handles a change of leader or term. Call it before `route`, because such a change alters the destination. */
  noticeLeader(): void {
    const { raft, tail, applier } = this.#context;
    const { commands, reads, blockingReads } = this.#clients;
    const { role, term, leader } = raft;
    const leads = role === "Leader";
    const known = this.#noticed;
    if (known !== null && known.term === term && known.leader === leader && known.leads === leads) return;
    this.#noticed = { term, leader, leads };
    if (leader !== null) this.#served = { term, leader };
    // If the term is unchanged, do not resend commands that are still in flight. A follower on a slow link may have missed
    // heartbeats and then found the same leader again.
    commands.recordLeaderChange(known?.term === term ? this.#peers.rpc.isForwarding : undefined);
    reads.recordLeaderChange();
    blockingReads.endAll("leader-change");
    this.#policy.recordLeaderChange();
    this.#unapplied = null;
    if (role !== "Leader") return;
    this.#unapplied = new UnappliedCommands();
    // Collect the unapplied commands in the log, so that this new leader does not append a retry of one again. Entries that
    // are only being replayed after a restart are left out. A retry of one of those may be appended, but is skipped as a
    // duplicate when it is applied.
    for (const entry of tail.range(Math.max(applier.passed, applier.reportedIndex) + 1, tail.lastIndex)) {
      const { origin } = entry.data;
      if (origin === null) continue;
      this.#unapplied.add(origin, entry.index);
      this.#policy.recordUnapplied(entry.data, entry.index);
    }
  }

  /** Returns the answer to a command that the leader's policy has kept out of the log, or undefined for other reasons. */
  outcomeOfRefusal(reason: string, command: PendingCommand): CommandOutcome | undefined {
    const { applier, entryTime, tail } = this.#context;
    const result = this.#policy.resultOf(reason, command);
    if (result === undefined) return undefined;
    const index = applier.applied;
    const commandIndex = tail.commandIndexAfter(index) - 1;
    return {
      index,
      ordinal: commandIndex,
      ...this.#served,
      result,
      ...(command.call && { time: entryTime }),
    };
  }

  /** At a leader, lets a new command wait for the next one. See `ProposalBatcher.defer`. */
  defer(command: PendingCommand, now: number): void {
    if (this.#context.raft.role === "Leader") this.#batcher.defer(command, now);
  }

  /** Sends the waiting reads and commands to the leader, which may be this node. */
  route(now: number): void {
    const { raft } = this.#context;
    const { commands, reads } = this.#clients;
    const { role, leader } = raft;
    this.#routedAt = now;
    if (reads.isDue(now) && leader !== null) raft.step({ type: "read", readId: reads.start(now) }, now);
    // No timer is needed to resume, because applying a change schedules another loop turn.
    if (this.#policy.isPaused) return;

    // Forwarded commands come first. Behind the brake, they take turns with this node's own.
    if (this.#isBraking) this.#resume(now);
    else this.#proposeQueued(now);
    if (!commands.hasUnsent || now < commands.holdUntil) return;
    commands.boot ??= this.#originBoot();
    if (role !== "Leader") this.#forwardOwn(leader, now);
    else if (!this.#holdsOwn(now)) this.#proposeOwn(now);
  }

  /** Whether a leader's own commands wait: for the brake, for their origin, for the policy, or for a larger batch. */
  #holdsOwn(now: number): boolean {
    if (this.#isBraking || this.#clients.commands.boot === null) return true;
    return this.#policy.isWaiting || this.#batcher.holds(now);
  }

  /** Sends this node's commands to the leader, and rejects those that must not be forwarded. */
  #forwardOwn(leader: NodeId | null, now: number): void {
    const { commands, conditions } = this.#clients;
    const { rpc, directory, health } = this.#peers;
    commands.rejectStaying((outcome): RaftLiteError => {
      const address = leader && directory.known.addressOf(leader);
      return deposedError(outcome, leader, address, () => conditions.whyNoLeader());
    });
    // Commands wait here until an RPC can be sent, so that one RPC carries all of them.
    if (leader === null || commands.boot === null || now < rpc.forwardsAt(leader)) return;
    // Send smaller batches while RPCs fail. The last batch may have been too large for a proxy, and a leader of an earlier
    // release does not accept an RPC in parts.
    const share = health.problemAt(directory.known.addressOf(leader) ?? "") === null ? 1 : 1 / 4;
    const batch = commands.takeUnsent(share * this.#context.raft.settings.maxMessageBytes);
    if (batch.length > 0)
      rpc.post(commands.forward(batch, leader, directory.known.reports.get(leader)?.run, now), false);
  }

  /**
   * Returns the boot number that identifies this node's commands. Deduplication uses node id and boot number
   * (command-dedup.ts), so the number is offset above those of all earlier members with the same id. Returns null until this
   * node is in a committed configuration, because the offset may still change.
   */
  #originBoot(): number | null {
    const { raft, log } = this.#context;
    const configuration = raft.committedConfiguration;
    if (configuration === undefined || !hasNode(configuration, log)) return null;
    return generationOf(configuration, log.id) * BOOTS_PER_GENERATION + log.boot;
  }

  #mayProposeOwn(now: number): boolean {
    const { boot, holdUntil } = this.#clients.commands;
    return this.#unapplied !== null && boot !== null && now >= holdUntil && !this.#policy.isWaiting;
  }

  /** Fills the room that applying has made in the backlog. */
  #resume(now: number): void {
    if (this.#policy.isFull(now)) return;
    this.#isBraking = false;
    this.#isOwnTurn = !this.#isOwnTurn;
    if (this.#isOwnTurn && this.#mayProposeOwn(now)) this.#proposeOwn(now);
    this.#proposeQueued(now);
  }

  #proposeOwn(now: number): void {
    const { commands } = this.#clients;
    const maxWork = this.#policy.work + WORK_PER_TURN;
    let appended = 0;
    let last = 0;
    for (const pending of commands.takeUnsent(Number.POSITIVE_INFINITY)) {
      if (this.#isBraking || this.#policy.work >= maxWork) {
        commands.keepUnsent(pending);
        if (!this.#isBraking) this.#context.schedule();
        continue;
      }
      const result = this.#propose(commands.origin(pending), pending, now);
      // Nothing is left to do for a command that is already applied, because its client was answered at that time.
      if (result.outcome === "applied") continue;
      if (result.outcome === "appended") {
        commands.recordProposed(pending, result.index, result.term);
        appended++;
        last = Math.max(last, result.index);
      } else if (result.reason === "overloaded" && outcomeOf(pending) === "none") {
        commands.reject(pending, overloadedError(commands.count));
      } else {
        commands.recordRefused(pending, result.reason, now);
      }
    }
    this.#batcher.recordGroup(appended, last, now);
  }

  /** Handles forwarded commands. The response has each one's outcome, as far as this incarnation knows it. */
  takeForward(forward: Forward, now: number): void {
    const { from, boot, call, toRun, commands } = forward;
    const { run } = this.#context.incarnations;
    if (toRun !== undefined && toRun !== run) return;
    const newest = this.#forwards.get(from);
    if (newest && (newest.boot > boot || (newest.boot === boot && newest.call >= call))) return;
    this.#forwards.set(from, { boot, call, floor: commands[0]?.floor ?? 0 });
    this.noticeLeader();
    // Deferred commands came first, so they must precede the forwarded ones in the log.
    if (this.#batcher.hasDeferred && this.#mayProposeOwn(now)) this.#proposeOwn(now);
    // Stop holding back this leader's own commands for batching. The forwarded commands cause an RPC to each follower now,
    // and commands that miss that RPC would have to wait for the next.
    this.#batcher.end();
    const results: ForwardResult[] = [];
    // Only a limited number of handlers run in each turn, so their commands always queue.
    if (!this.#policy.runsHandlers && this.#queued.isEmpty)
      for (const command of commands) {
        if (this.#isBraking) break;
        results.push(this.#proposeForwarded(forward, command, now));
      }
    if (results.length === commands.length) this.#respond(forward, results);
    else this.#queued.add(forward, results);
  }

  #proposeQueued(now: number): void {
    const maxWork = this.#policy.work + WORK_PER_TURN;
    while (!this.#queued.isEmpty && !this.#isBraking) {
      if (this.#policy.work >= maxWork) {
        this.#context.schedule();
        return;
      }
      const done = this.#queued.proposeNext((forward, command) =>
        this.#proposeForwarded(forward, command, now),
      );
      if (done !== undefined) this.#respond(done.forward, done.results);
    }
  }

  #proposeForwarded(
    { from, boot }: Forward,
    command: Forward["commands"][number],
    now: number,
  ): ForwardResult {
    const { sequence, floor } = command;
    if (command.schema === IMPORT_SCHEMA) return { sequence, outcome: "refused", reason: "forbidden" };
    // Drop a command that timed out at its sender while it waited here, or an overload would delay later commands for ever
    // longer. One with an idempotency key keeps its place, because applying it answers the client's retry.
    const newest = this.#forwards.get(from);
    const mayDrop = this.#unapplied !== null && !this.#policy.runsHandlers && command.call === undefined;
    if (mayDrop && newest?.boot === boot && sequence < newest.floor)
      return { sequence, outcome: "refused", reason: "abandoned" };
    return { sequence, ...this.#propose({ node: from, boot, sequence, floor }, command, now) };
  }

  #respond({ from, to, boot, call }: Forward, results: readonly ForwardResult[]): void {
    const { run } = this.#context.incarnations;
    this.#peers.rpc.post({ type: "ForwardResponse", from: to, to: from, boot, call, run, results }, false);
  }

  /** Appends a command unless it is in the log already. */
  #propose(from: Origin, { schema, bytes, call }: ProposedCommand, now: number): Proposed {
    const { raft, applier, tail, entryTime } = this.#context;
    if (this.#unapplied === null) return { outcome: "refused", reason: "not-leader" };
    const origin = call === undefined ? from : originOfCall(call);
    const isApplied =
      call === undefined ? applier.dedup.has(origin) : applier.dedup.calls.indexOf(call.id) !== undefined;
    if (isApplied) return { outcome: "applied" };
    const known = this.#unapplied.indexOf(origin);
    if (known !== undefined) return { outcome: "appended", index: known, term: raft.term };
    const data: Payload = { time: tail.nextTime(entryTime), origin, schema, bytes };
    const result = this.#policy.append(data, from.node === raft.settings.id ? undefined : from.node, now);
    if (result.outcome !== "appended") return result;
    this.#unapplied.add(origin, result.index);
    this.#policy.recordUnapplied(data, result.index);
    this.#isBraking = this.#policy.isFull(now);
    return result;
  }

  /** Stops tracking commands up to the applied index: `CommandDedup` has them now. */
  noticeApplied(now: number): void {
    const { applier } = this.#context;
    this.#unapplied?.release(applier.passed);
    if (this.#isBraking) this.#context.schedule();
    this.#clients.commands.recordApplied(applier.applied, applier.appliedTerm);
    this.#batcher.noticeApplied(now);
    this.#policy.noticeApplied(now);
  }
}
