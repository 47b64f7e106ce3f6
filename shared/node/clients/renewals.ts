import type { RaftLiteError } from "../../errors.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { NodeContext } from "../node-context.ts";
import type { Peers } from "../peers/peers.ts";
import type { RenewRequest } from "../wire/messages.ts";
import type { LeaderTimers } from "./leader-timers.ts";
import { noLeaderError } from "./refusals.ts";

/** After this time without an answer the leader is asked again. */
const ASK_EVERY_MS = 250;
const CALLS_PER_START = 2 ** 30;

interface Renewal {
  readonly name: string;
  readonly deadline: number;
  readonly resolve: () => void;
  readonly reject: (error: RaftLiteError) => void;
}

/** The renewals of one turn. */
interface Call {
  renewals: Renewal[];
  askAt: number;
  asked: NodeId | null;
  /** The leader's answer: they are done when this entry is applied here. */
  index: LogIndex | null;
}

/** Brings clients' renewals of timers to the leader (leader-timers.ts). They put nothing into the log. */
export class Renewals {
  /** How many wait. */
  count = 0;
  readonly #context: NodeContext;
  readonly #peers: Peers;
  readonly #timers: LeaderTimers;
  readonly #calls = new Map<number, Call>();
  #unsent: Renewal[] = [];
  #last: number;

  constructor(context: NodeContext, peers: Peers, timers: LeaderTimers) {
    this.#context = context;
    this.#peers = peers;
    this.#timers = timers;
    // A late answer to an earlier start must not pass for the answer to a call of this one.
    this.#last = context.log.boot * CALLS_PER_START;
  }

  add(renewal: Renewal): void {
    this.#unsent.push(renewal);
    this.count++;
  }

  get deadline(): number {
    let deadline = Number.POSITIVE_INFINITY;
    for (const { askAt } of this.#calls.values()) deadline = Math.min(deadline, askAt);
    return deadline;
  }

  /** Asks the leader for all that wait, and refuses those whose time is over. */
  poll(now: number): void {
    if (this.count === 0) return;
    if (this.#unsent.length > 0)
      this.#calls.set(++this.#last, { renewals: this.#unsent, askAt: now, asked: null, index: null });
    this.#unsent = [];
    const { leader } = this.#context.raft;
    for (const [number, call] of this.#calls) {
      if (call.askAt > now && call.asked === leader) continue;
      for (const { reject } of this.#remove(number, call, ({ deadline }) => deadline <= now))
        reject(
          noLeaderError("no leader has confirmed the renewal in time", "unknown", this.#peers.whyNoLeader()),
        );
      call.askAt = call.renewals.reduce((at, { deadline }) => Math.min(at, deadline), now + ASK_EVERY_MS);
      call.asked = leader;
      if (leader !== null && call.index === null && call.renewals.length > 0) this.#ask(leader, number, call);
    }
  }

  #ask(leader: NodeId, call: number, { renewals }: Call): void {
    const { id } = this.#context;
    const timers = renewals.map(({ name }) => name);
    if (leader === id) this.#timers.renew(timers, (index) => this.recordAnswer(call, index));
    else this.#peers.exchanges.post({ type: "RenewRequest", from: id, to: leader, call, timers }, false);
  }

  /** Another node asks this one. */
  answer({ from, to, call, timers }: RenewRequest): void {
    this.#timers.renew(timers, (index) => {
      this.#peers.exchanges.post({ type: "RenewResponse", from: to, to: from, call, index }, false);
      this.#context.schedule();
    });
  }

  recordAnswer(number: number, index: LogIndex): void {
    const call = this.#calls.get(number);
    if (call !== undefined) call.index ??= index;
  }

  noticeApplied(): void {
    if (this.count === 0) return;
    const { applied } = this.#context.applier;
    for (const [number, call] of this.#calls) {
      if (call.index === null || call.index > applied) continue;
      for (const { resolve } of this.#remove(number, call, () => true)) resolve();
    }
  }

  rejectAll(error: RaftLiteError): void {
    const sent = [...this.#calls.values()].flatMap(({ renewals }) => renewals);
    for (const { reject } of [...sent, ...this.#unsent.splice(0)]) reject(error);
    this.#calls.clear();
    this.count = 0;
  }

  #remove(number: number, call: Call, isOver: (renewal: Renewal) => boolean): Renewal[] {
    const over = call.renewals.filter(isOver);
    call.renewals = call.renewals.filter((renewal) => !isOver(renewal));
    this.count -= over.length;
    if (call.renewals.length === 0) this.#calls.delete(number);
    return over;
  }
}
