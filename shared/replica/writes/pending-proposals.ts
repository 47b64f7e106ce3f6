import { invariant, RaftLiteError } from "../../errors.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { LogEntry, Origin } from "../../storage/entry.ts";
import { callOf } from "../../storage/entry.ts";
import { differ } from "../dedup/fingerprint.ts";
import type { Forward, ForwardResponse } from "../messages.ts";
import {
  callExpiredError,
  keyReusedError,
  noLeaderError,
  STORAGE_FULL,
  storageFullError,
  withCause,
} from "../refusals.ts";
import type { CommandOutcome } from "../requests.ts";
import { CALL_EXPIRED } from "../state-machine/applier.ts";
import { isSameKind } from "./call-admission.ts";
import type { OpenRpc } from "./open-rpcs.ts";
import { noRpcs, outcomeOf, withoutRefused, withoutRpc } from "./open-rpcs.ts";
import type { NewCommand, PendingCommand } from "./pending-command.ts";
import { TAKEN } from "./pending-command.ts";
import { SequenceMap } from "./sequence-map.ts";
import { UnsentQueue } from "./unsent-queue.ts";

/**
 * The unanswered commands of this node's clients. A command keeps its sequence number across retries, so it takes
 * effect at most once. It is answered when this node applies it, whichever leader appended it.
 */

/** Whether the `Forward` message with this RPC id is still queued or in flight. */
type IsUnderWay = (rpcId: number) => boolean;

/** Returns the answer to a command that the leader has refused for this reason, or undefined if it should be sent again. */
type OutcomeOfRefusal = (reason: string, command: PendingCommand) => CommandOutcome | undefined;

/** A command is sent again if the leader does not respond within this time, unless its RPC is still queued or in flight. */
const ANSWER_TIMEOUT_MS = 1000;
/** The retry delay after the leader has refused a command. */
const REFUSAL_PAUSE_MS = 20;

export class PendingProposals {
  readonly #node: NodeId;
  /** The boot number in each command's origin. null: not known yet, so no command may be sent (command-router.ts). */
  boot: number | null;
  readonly #pending = new SequenceMap<PendingCommand>();
  /** The commands that have an idempotency key, keyed by that id. */
  readonly #ofCalls = new Map<string, readonly PendingCommand[]>();
  readonly #unsent = new UnsentQueue(this.#pending);
  #nextSequence = 1;
  #bytes = 0;
  /** Lower bounds on the next timeout (`expire`) and the next resend (`retry`). */
  #nextDeadline = Number.POSITIVE_INFINITY;
  #nextCheck = Number.POSITIVE_INFINITY;
  #nextRpc = 1;
  /** The newest response of the leader. It responds in order, so later RPCs may still be waiting for room in its log. */
  #answered = { rpcId: 0, at: Number.NEGATIVE_INFINITY };
  #holdUntil = Number.NEGATIVE_INFINITY;
  /**
   * The sequence numbers of the commands that were appended but not applied at the last change of leader or term. The new
   * leader may overwrite them, so `recordApplied` checks whether they must be resent.
   */
  #endangered: number[] = [];

  readonly #whyNoAnswer: () => string | null;
  readonly #outcomeOfRefusal: OutcomeOfRefusal | undefined;

  /** `whyNoAnswer` returns the likely cause of a timeout, for the error message. */
  constructor(
    node: NodeId,
    boot: number | null,
    whyNoAnswer: () => string | null,
    outcomeOfRefusal?: OutcomeOfRefusal,
  ) {
    this.#outcomeOfRefusal = outcomeOfRefusal;
    this.#node = node;
    this.boot = boot;
    this.#whyNoAnswer = whyNoAnswer;
  }

  get count(): number {
    return this.#pending.size;
  }

  /** The total payload size of the pending commands. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The next time at which a command times out or is due for a retry. Infinity while no command is pending, so that an idle
   * node needs no timer.
   */
  get deadline(): number {
    if (this.#pending.size === 0) return Number.POSITIVE_INFINITY;
    return Math.min(this.#nextDeadline, this.#nextCheck);
  }

  get hasUnsent(): boolean {
    return this.#unsent.count > 0;
  }

  get unsentCount(): number {
    return this.#unsent.count;
  }

  /** The earliest time at which a refused command is sent again. */
  get holdUntil(): number {
    return this.#holdUntil;
  }

  add(command: NewCommand): PendingCommand {
    const pending: PendingCommand = {
      ...command,
      sequence: this.#nextSequence++,
      attempt: TAKEN,
      openRpcs: noRpcs,
      proposed: false,
    };
    this.#pending.set(pending.sequence, pending);
    const id = pending.call?.id;
    if (id !== undefined) this.#ofCalls.set(id, [...(this.#ofCalls.get(id) ?? []), pending]);
    this.#unsent.add(pending);
    this.#bytes += pending.size;
    this.#nextDeadline = Math.min(this.#nextDeadline, pending.deadline);
    return pending;
  }

  origin(pending: PendingCommand): Origin {
    return { node: this.#node, boot: this.boot!, sequence: pending.sequence, floor: this.#floor() };
  }

  /** The oldest sequence that may still be sent. */
  #floor(): number {
    return this.#pending.lowest ?? this.#nextSequence;
  }

  /** Takes commands that wait for a leader: at most `maxBytes` of payloads, but at least one. */
  takeUnsent(maxBytes: number): PendingCommand[] {
    return this.#unsent.take(maxBytes);
  }

  /** Requeues a command that `takeUnsent` returned but that was not sent. */
  keepUnsent(pending: PendingCommand): void {
    invariant(
      pending.attempt === TAKEN,
      "only a dequeued command can be returned as unsent",
      () => pending.attempt.type,
    );
    this.#unsent.add(pending);
  }

  /** Requeues a command after a failed attempt, with a short retry delay. */
  putBack(pending: PendingCommand, now: number): void {
    this.#requeue(pending);
    this.#holdUntil = Math.max(this.#holdUntil, now + REFUSAL_PAUSE_MS);
  }

  /**
   * Handles the leader's refusal of a command, normally by retrying. If the disks are full or the policy has a result for the
   * refusal, the client is told instead. That promises that the command had no effect, so it is done only if no earlier
   * attempt can have reached a log.
   */
  recordRefused(pending: PendingCommand, reason: string, now: number): void {
    const isInNoLog = outcomeOf(pending) === "none";
    const outcome = isInNoLog ? this.#outcomeOfRefusal?.(reason, pending) : undefined;
    if (outcome !== undefined) this.#remove(pending.sequence)?.resolve(outcome);
    else if (reason === STORAGE_FULL && isInNoLog) this.reject(pending, storageFullError());
    else this.putBack(pending, now);
  }

  #requeue(pending: PendingCommand): void {
    if (this.#pending.has(pending.sequence)) this.#unsent.add(pending);
  }

  /** Puts the commands into one message to the leader. `toRun`: the leader's current incarnation, if known. */
  forward(commands: readonly PendingCommand[], to: NodeId, toRun: string | undefined, now: number): Forward {
    const { boot } = this;
    invariant(boot !== null, "commands are sent only once their origin is known", () => `to ${to}`);
    const rpcId = this.#nextRpc++;
    const open: OpenRpc = { rpcId, toRun };
    const floor = this.#floor();
    for (const pending of commands) {
      pending.attempt = { type: "sent", rpcId, since: now };
      pending.openRpcs = [...pending.openRpcs, open];
    }
    this.#nextCheck = Math.min(this.#nextCheck, now + ANSWER_TIMEOUT_MS);
    const forwarded = commands.map(({ sequence, schema, bytes, call }) =>
      call === undefined ? { sequence, floor, schema, bytes } : { sequence, floor, schema, bytes, call },
    );
    // On the wire, the RPC's id has the name `call`.
    const header = { type: "Forward", from: this.#node, to, boot, call: rpcId } as const;
    return { ...header, ...(toRun !== undefined && { toRun }), commands: forwarded };
  }

  /** Records that this node, as leader, has appended the command to its own log. */
  recordProposed(pending: PendingCommand, index: LogIndex, term: Term): void {
    pending.attempt = { type: "appended", index, term };
    pending.proposed = true;
  }

  /** Handles the leader's response to forwarded commands. */
  recordAnswer({ boot, call: rpcId, run, results }: ForwardResponse, now: number): void {
    if (boot !== this.boot) return;
    if (rpcId > this.#answered.rpcId) this.#answered = { rpcId, at: now };
    for (const result of results) {
      const pending = this.#pending.get(result.sequence);
      if (!pending) continue;
      if (result.outcome === "refused") pending.openRpcs = withoutRefused(pending.openRpcs, rpcId, run);
      if (pending.attempt.type !== "sent" || pending.attempt.rpcId !== rpcId) continue;
      if (result.outcome === "refused") this.recordRefused(pending, result.reason, now);
      // The leader has appended or even applied the command, so stop resending it. In both cases the client is answered when
      // this node applies the entry.
      else if (result.outcome === "applied") pending.attempt = { type: "applied" };
      else pending.attempt = { type: "appended", index: result.index, term: result.term };
    }
  }

  /** Requeues the commands of a failed RPC. Their sequence numbers make the retry idempotent. */
  recordFailedRpc({ call: rpcId, commands }: Forward, neverArrived: boolean, now: number): void {
    for (const { sequence } of commands) {
      const pending = this.#pending.get(sequence);
      if (neverArrived && pending) pending.openRpcs = withoutRpc(pending.openRpcs, rpcId);
      if (pending?.attempt.type === "sent" && pending.attempt.rpcId === rpcId) this.putBack(pending, now);
    }
  }

  /**
   * Handles a change of leader or term, after which the previous leader's entries may be lost. `stays` selects the RPCs
   * whose commands are not resent.
   */
  recordLeaderChange(stays?: IsUnderWay): void {
    this.#holdUntil = Number.NEGATIVE_INFINITY;
    const sent = this.#pending.select(({ attempt }) => attempt.type === "sent" && !stays?.(attempt.rpcId));
    for (const pending of sent) this.#requeue(pending);
    const appended = this.#pending.select(({ attempt }) => attempt.type === "appended");
    this.#endangered = appended.map(({ sequence }) => sequence);
  }

  /**
   * Resends the commands that were lost in a leader change. `index` and `term` belong to the last applied entry. A command
   * is lost if a different entry was applied at its index, or if its term is older than `term`.
   */
  recordApplied(index: LogIndex, term: Term): void {
    if (this.#endangered.length === 0) return;
    this.#endangered = this.#endangered.filter((sequence) => {
      const pending = this.#pending.get(sequence);
      if (pending?.attempt.type !== "appended") return false;
      const isLost = pending.attempt.index <= index || pending.attempt.term < term;
      if (isLost) this.#requeue(pending);
      return !isLost;
    });
  }

  /** Responds to the client of an applied command, if that client is waiting at this node. */
  complete(entry: LogEntry, leader: NodeId, result: unknown): void {
    const { index, ordinal, term, data } = entry;
    const { origin } = data;
    const call = callOf(origin);
    if (call !== null) {
      for (const pending of this.#ofCalls.get(call.id) ?? []) {
        if (result === CALL_EXPIRED) this.reject(pending, callExpiredError(call.until, data.time));
        else if (
          differ(call.fingerprint, pending.call!.fingerprint) ||
          !isSameKind(pending.schema, data.schema)
        )
          this.reject(pending, keyReusedError());
        else
          this.#remove(pending.sequence)?.resolve({ index, ordinal, term, leader, result, time: data.time });
      }
    }
    if (origin === null || origin.node !== this.#node || origin.boot !== this.boot) return;
    this.#remove(origin.sequence)?.resolve({ index, ordinal, term, leader, result });
  }

  /** Rejects the commands that have timed out. The error says whether they may still take effect. */
  expire(now: number, leader: NodeId | null): void {
    if (now < this.#nextDeadline) return;
    this.#nextDeadline = Number.POSITIVE_INFINITY;
    const expired: PendingCommand[] = [];
    for (const pending of this.#pending.values()) {
      if (pending.deadline <= now) expired.push(pending);
      else this.#nextDeadline = Math.min(this.#nextDeadline, pending.deadline);
    }
    for (const pending of expired.sort(bySequence))
      this.reject(pending, unansweredError(pending, leader, this.#whyNoAnswer));
  }

  /** Resends the commands that the leader has not answered in time. */
  retry(now: number, isUnderWay?: IsUnderWay): void {
    if (now < this.#nextCheck) return;
    this.#nextCheck = Number.POSITIVE_INFINITY;
    const late: PendingCommand[] = [];
    for (const pending of this.#pending.values()) {
      const { attempt } = pending;
      if (attempt.type !== "sent") continue;
      // The wait begins again when the leader answers an earlier RPC, and while this RPC is still under way.
      if (attempt.rpcId > this.#answered.rpcId) attempt.since = Math.max(attempt.since, this.#answered.at);
      if (attempt.since + ANSWER_TIMEOUT_MS <= now && isUnderWay?.(attempt.rpcId)) attempt.since = now;
      const checkAt = attempt.since + ANSWER_TIMEOUT_MS;
      if (checkAt <= now) late.push(pending);
      else this.#nextCheck = Math.min(this.#nextCheck, checkAt);
    }
    for (const pending of late.sort(bySequence)) this.#requeue(pending);
  }

  reject(pending: PendingCommand, error: RaftLiteError): void {
    this.#remove(pending.sequence)?.reject(error);
  }

  /** Rejects the unsent commands that must not be forwarded. */
  rejectStaying(error: (outcome: "none" | "unknown") => RaftLiteError): void {
    for (const pending of this.#unsent.staying()) this.reject(pending, error(outcomeOf(pending)));
  }

  rejectAll(error: (outcome: "none" | "unknown") => RaftLiteError): void {
    for (const pending of this.#pending.select(() => true)) this.reject(pending, error(outcomeOf(pending)));
  }

  #remove(sequence: number): PendingCommand | undefined {
    const pending = this.#pending.take(sequence);
    if (!pending) return undefined;
    if (pending.call !== undefined) {
      const others = this.#ofCalls.get(pending.call.id)!.filter((one) => one !== pending);
      if (others.length === 0) this.#ofCalls.delete(pending.call.id);
      else this.#ofCalls.set(pending.call.id, others);
    }
    this.#unsent.remove(pending);
    this.#bytes -= pending.size;
    return pending;
  }
}

function bySequence(a: PendingCommand, b: PendingCommand): number {
  return a.sequence - b.sequence;
}

function unansweredError(
  pending: PendingCommand,
  leader: NodeId | null,
  whyNoAnswer: () => string | null,
): RaftLiteError {
  const outcome = outcomeOf(pending);
  const unknown = outcome === "unknown";
  const status = 503;
  if (leader === null) {
    const said = unknown
      ? "timed out waiting for a leader to respond; the command may have been carried out, or may still be"
      : "timed out waiting for a leader; the command was not carried out";
    return noLeaderError(said, outcome, whyNoAnswer());
  }
  const message = unknown
    ? "timed out waiting for a majority to confirm the command; it may have been carried out, or may still be"
    : "timed out waiting for the leader to accept commands; the command was not carried out";
  return new RaftLiteError("timeout", withCause(message, whyNoAnswer()), {
    status,
    details: { outcome, leader },
  });
}
