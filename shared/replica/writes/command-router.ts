import type { RaftLiteError } from "../../errors.ts";
import { generationOf, hasNode } from "../../raft/configuration.ts";
import type { Raft } from "../../raft/raft.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Origin } from "../../storage/entry.ts";
import type { IncarnationHistory } from "../../storage/incarnation-history.ts";
import type { LogStore } from "../../storage/log-store.ts";
import { DEFAULT_MAX_WAITING_BYTES } from "../defaults.ts";
import type { DurableView } from "../durable-view.ts";
import type { Lifecycle } from "../hibernation.ts";
import type { KnownLeader } from "../known-leader.ts";
import type { LogClock } from "../log/log-clock.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { Forward, ForwardResponse, ForwardResult } from "../messages.ts";
import type { Availability, Members, Outbox, PeerFacts } from "../neighbors.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Policy } from "../policy.ts";
import { deposedError, MAX_WAITING, overloadedError } from "../refusals.ts";
import type { CommandOutcome } from "../requests.ts";
import type { EventHandlers, Service } from "../services.ts";
import { NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import { WORK_PER_TURN } from "../state-machine/work.ts";
import type { Turns } from "../turns.ts";
import type { Appender } from "./appender.ts";
import { BYTES_PER_COMMAND, ForwardQueue } from "./forward-queue.ts";
import type { Proposed, ProposedCommand } from "./leader-log.ts";
import { LeaderLog } from "./leader-log.ts";
import { outcomeOf } from "./open-rpcs.ts";
import type { PendingCommand } from "./pending-command.ts";
import { PendingProposals } from "./pending-proposals.ts";
import { ProposalBatcher } from "./proposal-batcher.ts";

interface RouterParts {
  readonly appender: Appender;
  readonly applier: Applier;
  readonly availability: Availability;
  readonly durable: DurableView;
  readonly id: NodeId;
  readonly incarnations: IncarnationHistory;
  readonly knownLeader: KnownLeader;
  readonly lifecycle: Lifecycle;
  readonly log: LogStore;
  readonly logClock: LogClock;
  readonly members: Members;
  readonly options: ReplicaOptions;
  readonly outbox: Outbox;
  readonly peerFacts: PeerFacts;
  readonly policy: Policy;
  readonly raft: Raft;
  readonly tail: LogTail;
  readonly turns: Turns;
}

/** See `#originBoot`. */
const BOOTS_PER_GENERATION = 2 ** 32;

/** Routes commands to the leader: into this node's own log, or to the node that leads. */
export class CommandRouter implements Service {
  readonly on: EventHandlers = {
    leader: ({ isSameTerm }) => this.#followLeader(isSameTerm),
    Forward: (forward, now) => this.#takeForward(forward, now),
    ForwardResponse: (response, now) => this.commands.recordAnswer(this.#withoutRevocable(response), now),
    rpcFailed: ({ messages, neverArrived }, now) => {
      for (const message of messages)
        if (message.type === "Forward") this.commands.recordFailedRpc(message, neverArrived, now);
    },
    reject: (errorOf) => this.commands.rejectAll(errorOf),
  };
  /** The commands of this node's clients. */
  readonly commands: PendingProposals;
  readonly #parts: RouterParts;
  readonly #batcher: ProposalBatcher;
  /** The time of the last `route`. */
  #routedAt = 0;
  /** null unless this node leads. */
  #leaderLog: LeaderLog | null = null;
  /** The newest `Forward` message received from each node, so that a late duplicate is ignored. */
  readonly #forwards = new Map<
    NodeId,
    { readonly boot: number; readonly call: number; readonly floor: number }
  >();
  readonly #queued: ForwardQueue;
  /** Whether the backlog was full after the last command. New commands must then queue behind those that wait. */
  #isBraking = false;
  /** Whether this node's own commands get the next room in the backlog. They take turns with the forwarded ones. */
  #isOwnTurn = false;

  constructor(parts: RouterParts) {
    const { availability, durable, id, options, outbox } = parts;
    this.#parts = parts;
    this.commands = new PendingProposals(
      id,
      null,
      () => availability.whyNoAnswer(),
      (reason, command) => this.#outcomeOfRefusal(reason, command),
    );
    this.#batcher = new ProposalBatcher(parts, this.commands, outbox);
    // Leave room for all pending commands of every peer, because later commands would overtake a dropped one.
    const perPeer = (options.maxWaitingBytes ?? DEFAULT_MAX_WAITING_BYTES) + MAX_WAITING * BYTES_PER_COMMAND;
    this.#queued = new ForwardQueue(() => Math.max(1, durable.view.peers.length) * perPeer);
  }

  get waiting(): number {
    return this.commands.count;
  }

  get dueAt(): number {
    const { deadline, hasUnsent } = this.commands;
    return hasUnsent ? Math.min(deadline, this.#sendsAt) : deadline;
  }

  /** When to send the commands that the last turn held back. `NEVER` if they wait for an event, and not for a time. */
  get #sendsAt(): number {
    const { outbox, raft } = this.#parts;
    const { role, leader } = raft;
    const heldUntil = role !== "Leader" && leader !== null ? outbox.forwardsAt(leader) : this.#batcher.until;
    const until = Math.max(this.commands.holdUntil, heldUntil);
    return until > this.#routedAt ? until : NEVER;
  }

  /** Rejects the commands that have timed out, and requeues those that the leader has not answered. */
  run(now: number): void {
    this.commands.expire(now, this.#parts.durable.view.leader);
    this.commands.retry(now, this.#parts.outbox.isForwarding);
  }

  #followLeader(isSameTerm: boolean): void {
    // If the term is unchanged, do not resend commands that are still in flight. A follower on a slow link may have missed
    // heartbeats and then found the same leader again.
    this.commands.recordLeaderChange(isSameTerm ? this.#parts.outbox.isForwarding : undefined);
    this.#leaderLog = this.#parts.raft.role === "Leader" ? new LeaderLog(this.#parts) : null;
  }

  /**
   * Removes the "appended" results from the leader's response if the leader can restart within its term. Such a restart may
   * lose appended commands unnoticed. Without the results, this node keeps resending the commands until they are applied.
   * See `Lifecycle.resumesLeadership`.
   */
  #withoutRevocable(response: ForwardResponse): ForwardResponse {
    if (!this.#parts.lifecycle.resumesLeadership) return response;
    return { ...response, results: response.results.filter(({ outcome }) => outcome !== "appended") };
  }

  /** Returns the answer to a command that the leader's policy has kept out of the log, or undefined for other reasons. */
  #outcomeOfRefusal(reason: string, command: PendingCommand): CommandOutcome | undefined {
    const { applier, tail } = this.#parts;
    const { entryTime } = this.#parts.logClock;
    const result = this.#parts.policy.resultOf?.(reason, command);
    if (result === undefined) return undefined;
    const index = applier.applied;
    const commandIndex = tail.commandIndexAfter(index) - 1;
    return {
      index,
      ordinal: commandIndex,
      ...this.#parts.knownLeader.served,
      result,
      ...(command.call && { time: entryTime }),
    };
  }

  /** At a leader, lets a new command wait for the next one. See `ProposalBatcher.defer`. */
  defer(command: PendingCommand, now: number): void {
    if (this.#parts.raft.role === "Leader") this.#batcher.defer(command, now);
  }

  /** Sends the waiting commands to the leader, which may be this node. */
  route(now: number): void {
    const { commands } = this;
    const { role, leader } = this.#parts.raft;
    this.#routedAt = now;
    // No timer is needed to resume, because applying a change schedules another loop turn.
    if (this.#parts.policy.handlers?.isPaused) return;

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
    if (this.#isBraking || this.commands.boot === null) return true;
    return this.#parts.policy.handlers?.isWaiting || this.#batcher.holds(now);
  }

  /** Sends this node's commands to the leader, and rejects those that must not be forwarded. */
  #forwardOwn(leader: NodeId | null, now: number): void {
    const { commands } = this;
    const { availability, members, outbox, peerFacts, raft } = this.#parts;
    commands.rejectStaying((outcome): RaftLiteError => {
      const address = leader && members.addressOf(leader);
      return deposedError(outcome, leader, address, () => availability.whyNoLeader());
    });
    // Commands wait here until an RPC can be sent, so that one RPC carries all of them.
    if (leader === null || commands.boot === null || now < outbox.forwardsAt(leader)) return;
    // Send smaller batches while RPCs fail. The last batch may have been too large for a proxy, and a leader of an earlier
    // release does not accept an RPC in parts.
    const share = peerFacts.hasFailures(leader) ? 1 / 4 : 1;
    const batch = commands.takeUnsent(share * raft.settings.maxMessageBytes);
    if (batch.length > 0) outbox.post(commands.forward(batch, leader, members.runOf(leader), now));
  }

  /**
   * Returns the boot number that identifies this node's commands. Deduplication uses node id and boot number
   * (command-dedup.ts), so the number is offset above those of all earlier members with the same id. Returns null until this
   * node is in a committed configuration, because the offset may still change.
   */
  #originBoot(): number | null {
    const { raft, log } = this.#parts;
    const configuration = raft.committedConfiguration;
    if (configuration === undefined || !hasNode(configuration, log)) return null;
    return generationOf(configuration, log.id) * BOOTS_PER_GENERATION + log.boot;
  }

  #mayProposeOwn(now: number): boolean {
    const { boot, holdUntil } = this.commands;
    return (
      this.#leaderLog !== null && boot !== null && now >= holdUntil && !this.#parts.policy.handlers?.isWaiting
    );
  }

  /** Fills the room that applying has made in the backlog. */
  #resume(now: number): void {
    if (this.#leaderLog?.isFull(now)) return;
    this.#isBraking = false;
    this.#isOwnTurn = !this.#isOwnTurn;
    if (this.#isOwnTurn && this.#mayProposeOwn(now)) this.#proposeOwn(now);
    this.#proposeQueued(now);
  }

  #proposeOwn(now: number): void {
    const { commands } = this;
    const maxWork = this.#work + WORK_PER_TURN;
    let appended = 0;
    let last = 0;
    for (const pending of commands.takeUnsent(Number.POSITIVE_INFINITY)) {
      if (this.#isBraking || this.#work >= maxWork) {
        commands.keepUnsent(pending);
        if (!this.#isBraking) this.#parts.turns.schedule();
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
  #takeForward(forward: Forward, now: number): void {
    const { knownLeader, policy, raft } = this.#parts;
    raft.step({ type: "wake" }, now);
    const { from, boot, call, toRun, commands } = forward;
    const { run } = this.#parts.incarnations;
    if (toRun !== undefined && toRun !== run) return;
    const newest = this.#forwards.get(from);
    if (newest && (newest.boot > boot || (newest.boot === boot && newest.call >= call))) return;
    this.#forwards.set(from, { boot, call, floor: commands[0]?.floor ?? 0 });
    knownLeader.notice(now);
    // Deferred commands came first, so they must precede the forwarded ones in the log.
    if (this.#batcher.hasDeferred && this.#mayProposeOwn(now)) this.#proposeOwn(now);
    // Stop holding back this leader's own commands for batching. The forwarded commands cause an RPC to each follower now,
    // and commands that miss that RPC would have to wait for the next.
    this.#batcher.end();
    const results: ForwardResult[] = [];
    // Only a limited number of handlers run in each turn, so their commands always queue.
    if (policy.handlers === undefined && this.#queued.isEmpty)
      for (const command of commands) {
        if (this.#isBraking) break;
        results.push(this.#proposeForwarded(forward, command, now));
      }
    if (results.length === commands.length) this.#respond(forward, results);
    else this.#queued.add(forward, results);
  }

  #proposeQueued(now: number): void {
    const maxWork = this.#work + WORK_PER_TURN;
    while (!this.#queued.isEmpty && !this.#isBraking) {
      if (this.#work >= maxWork) {
        this.#parts.turns.schedule();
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
    const { policy } = this.#parts;
    if (policy.isLocal?.(command.schema)) return { sequence, outcome: "refused", reason: "forbidden" };
    // Drop a command that timed out at its sender while it waited here, or an overload would delay later commands for ever
    // longer. One with an idempotency key keeps its place, because applying it answers the client's retry.
    const newest = this.#forwards.get(from);
    const mayDrop = this.#leaderLog !== null && policy.handlers === undefined && command.call === undefined;
    const isAbandoned = newest?.boot === boot && sequence < newest.floor;
    if (mayDrop && isAbandoned) return { sequence, outcome: "refused", reason: "abandoned" };
    return { sequence, ...this.#propose({ node: from, boot, sequence, floor }, command, now) };
  }

  #respond({ from, to, boot, call }: Forward, results: readonly ForwardResult[]): void {
    const { run } = this.#parts.incarnations;
    this.#parts.outbox.post({ type: "ForwardResponse", from: to, to: from, boot, call, run, results });
  }

  #propose(from: Origin, command: ProposedCommand, now: number): Proposed {
    const leaderLog = this.#leaderLog;
    if (leaderLog === null) return { outcome: "refused", reason: "not-leader" };
    const result = leaderLog.propose(from, command, now);
    if (result.outcome === "appended") this.#isBraking = leaderLog.isFull(now);
    return result;
  }

  /** The cost of the handlers that this leader has run so far. */
  get #work(): number {
    return this.#parts.policy.handlers?.work ?? 0;
  }

  /** Call it after entries were applied, and their clients answered. */
  noticeApplied(now: number): void {
    const { applier, turns } = this.#parts;
    this.#leaderLog?.noticeApplied(now);
    if (this.#isBraking) turns.schedule();
    this.commands.recordApplied(applier.applied, applier.appliedTerm);
    this.#batcher.noticeApplied(now);
  }
}
