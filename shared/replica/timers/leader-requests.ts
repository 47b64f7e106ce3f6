import type { RaftLiteError } from "../../errors.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../core.ts";
import type { Due } from "../deadline-queue.ts";
import { DeadlineQueue } from "../deadline-queue.ts";
import type { RenewRequest } from "../messages.ts";
import type { Availability, Outbox } from "../neighbors.ts";
import { noLeaderError } from "../refusals.ts";
import type { EventHandlers, Service } from "../services.ts";
import { ANY_INDEX, AT_ONCE, NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Turns } from "../turns.ts";

export interface LeaderRequestParts {
  readonly applier: Applier;
  readonly availability: Availability;
  readonly id: NodeId;
  readonly outbox: Outbox;
  readonly raft: RaftReader;
  readonly rpcBase: number;
  readonly turns: Turns;
}

export type Respond = (index: LogIndex) => void;
type Question = Pick<RenewRequest, "timers" | "expired">;

/** What one kind of request asks of the leader. */
export interface Subject {
  /**
   * Renewals and deletions of expired keys share a message type, so both services see every response. One uses even RPC ids
   * and the other odd ones, so that each recognizes its own.
   */
  readonly parity: 0 | 1;
  /** With this many RPCs pending, further requests wait and share one RPC. */
  readonly maxRpcs: number;
  /** An RPC takes no more requests once the total length of their names reaches this. */
  readonly maxCharacters: number;
  /** What is known of a request that has no answer. */
  readonly outcome: "none" | "unknown";
  readonly timeoutMessage: string;
  questionOf(names: readonly string[]): Question;
  /** Responds only at the leader, and only to a question of this kind. Without a response, the sender asks again. */
  serve(question: Question, respond: Respond): void;
}

/** After this time without an answer the leader is asked again. */
const ASK_EVERY_MS = 250;
const RPCS_PER_START = 2 ** 30;

interface Pending extends Due {
  readonly names: readonly string[];
  readonly resolve: () => void;
  readonly reject: (error: RaftLiteError) => void;
  /** The requests that are sent to the leader in the same RPC. */
  readonly group: Set<Pending>;
}

interface OpenQuestion {
  readonly group: Set<Pending>;
  /** When to send the question again. */
  askAt: number;
  /** The leader that got it last. A new leader is asked at once. */
  asked: NodeId | null;
}

/**
 * Sends requests to the leader that are no commands, such as the renewal of a timer. The leader answers with an index, and a
 * request is complete when this node has applied that index.
 */
export class LeaderRequests implements Service {
  waiting = 0;
  dueAt: number = NEVER;
  awaitedIndex: LogIndex | null = null;
  readonly on: EventHandlers = {
    RenewRequest: (request) => this.#answer(request),
    RenewResponse: ({ call, index }) => this.#recordAnswer(call, index),
    leader: () => this.#askSoon(),
    reject: (errorOf) => this.#rejectAll(errorOf(this.#subject.outcome)),
  };
  readonly #parts: LeaderRequestParts;
  readonly #subject: Subject;
  readonly #pending = new DeadlineQueue<Pending>();
  /** The requests that will share the next RPC. */
  #unsent = new Set<Pending>();
  #unsentCharacters = 0;
  /** Unanswered RPCs, keyed by RPC id. */
  readonly #rpcs = new Map<number, OpenQuestion>();
  /** The groups that the leader has answered, each with its index. */
  readonly #answered = new Map<Set<Pending>, LogIndex>();
  #lastRpcId: number;

  constructor(parts: LeaderRequestParts, subject: Subject) {
    this.#parts = parts;
    this.#subject = subject;
    this.#lastRpcId = parts.rpcBase * RPCS_PER_START + subject.parity;
  }

  /** `deadline` is in monotonic time. */
  ask(names: readonly string[], deadline: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const pending = { names, deadline, resolve, reject, group: this.#unsent, position: -1 };
      this.#unsent.add(pending);
      this.#pending.add(pending);
      for (const name of names) this.#unsentCharacters += name.length;
      if (this.#unsentCharacters >= this.#subject.maxCharacters) this.#groupUnsent();
      this.waiting = this.#pending.size;
      this.#askSoon();
      this.#parts.turns.schedule();
    });
  }

  #askSoon(): void {
    if (this.waiting > 0) this.dueAt = AT_ONCE;
  }

  #groupUnsent(): void {
    // Keeps the `Subject.parity`.
    this.#lastRpcId += 2;
    this.#rpcs.set(this.#lastRpcId, { group: this.#unsent, askAt: 0, asked: null });
    this.#unsent = new Set();
    this.#unsentCharacters = 0;
  }

  /** Rejects the requests that have timed out, and sends the due RPCs. */
  run(now: number): void {
    this.#expire(now);
    if (this.#canSendMore) this.#groupUnsent();
    const { leader } = this.#parts.raft;
    for (const [rpcId, rpc] of this.#rpcs) {
      if (rpc.askAt > now && rpc.asked === leader) continue;
      rpc.askAt = now + ASK_EVERY_MS;
      rpc.asked = leader;
      if (leader !== null) this.#send(leader, rpcId, rpc.group);
    }
    this.#plan();
  }

  get #canSendMore(): boolean {
    return this.#unsent.size > 0 && this.#rpcs.size < this.#subject.maxRpcs;
  }

  #plan(): void {
    this.waiting = this.#pending.size;
    this.dueAt = this.#canSendMore ? AT_ONCE : this.#pending.deadline;
    for (const { askAt } of this.#rpcs.values()) this.dueAt = Math.min(this.dueAt, askAt);
    this.awaitedIndex = this.#answered.size > 0 ? ANY_INDEX : null;
  }

  #expire(now: number): void {
    const { outcome, timeoutMessage } = this.#subject;
    for (let due = this.#pending.takeDue(now); due !== undefined; due = this.#pending.takeDue(now)) {
      due.group.delete(due);
      if (due.group.size === 0) this.#answered.delete(due.group);
      due.reject(noLeaderError(timeoutMessage, outcome, this.#parts.availability.whyNoLeader()));
    }
    for (const [rpcId, { group }] of this.#rpcs) if (group.size === 0) this.#rpcs.delete(rpcId);
  }

  #send(leader: NodeId, rpcId: number, group: Set<Pending>): void {
    const { id, outbox } = this.#parts;
    const question = this.#subject.questionOf([...group].flatMap(({ names }) => names));
    if (leader === id) this.#subject.serve(question, (index) => this.#recordAnswer(rpcId, index));
    else outbox.post({ type: "RenewRequest", from: id, to: leader, call: rpcId, ...question });
  }

  /** Handles a peer's request. */
  #answer({ from, to, call, ...question }: RenewRequest): void {
    const { outbox, turns } = this.#parts;
    this.#subject.serve(question, (index) => {
      outbox.post({ type: "RenewResponse", from: to, to: from, call, index });
      turns.schedule();
    });
  }

  #recordAnswer(rpcId: number, index: LogIndex): void {
    const rpc = this.#rpcs.get(rpcId);
    if (rpc === undefined) return;
    this.#rpcs.delete(rpcId);
    this.#answered.set(rpc.group, index);
    // The leader's own answer may come late in a turn.
    this.applied();
    if (this.#unsent.size > 0) this.#parts.turns.schedule();
  }

  applied(): void {
    const { applied } = this.#parts.applier;
    for (const [group, index] of this.#answered) {
      if (index > applied) continue;
      this.#answered.delete(group);
      for (const pending of group) {
        this.#pending.remove(pending);
        pending.resolve();
      }
    }
    this.#plan();
  }

  #rejectAll(error: RaftLiteError): void {
    for (const { reject } of this.#pending.takeAll()) reject(error);
    this.#unsent.clear();
    this.#rpcs.clear();
    this.#answered.clear();
    this.#plan();
  }
}
