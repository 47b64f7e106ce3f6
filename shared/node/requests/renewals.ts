import type { RaftLiteError } from "../../errors.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { Uses } from "../context/node-context.ts";
import type { Peers } from "../peers/peers.ts";
import type { RenewRequest } from "../wire/messages.ts";
import type { NodeConditions } from "./conditions.ts";
import type { Due } from "./deadline-queue.ts";
import { DeadlineQueue } from "./deadline-queue.ts";
import type { LeaderTimers } from "./leader-timers.ts";
import { noLeaderError } from "./refusals.ts";

type RenewalsContext = Uses<"applier" | "rpcBase" | "id" | "raft" | "schedule">;
type RenewalsPeers = Pick<Peers, "rpc">;

/** After this time without an answer the leader is asked again. */
const ASK_EVERY_MS = 250;
const RPCS_PER_START = 2 ** 30;
/**
 * With this many RPCs pending, further renewals wait and share one RPC. Otherwise thousands would pile up while there is no
 * leader.
 */
const MAX_RPCS = 16;

interface Renewal {
  readonly name: string;
  readonly deadline: number;
  readonly resolve: () => void;
  readonly reject: (error: RaftLiteError) => void;
}

interface Pending extends Renewal, Due {
  /** The renewals that are sent to the leader in the same RPC. */
  readonly group: Set<Pending>;
}

interface RenewalRpc {
  readonly group: Set<Pending>;
  askAt: number;
  asked: NodeId | null;
}

/** Forwards clients' timer renewals to the leader (leader-timers.ts). A renewal creates no log entry. */
export class Renewals {
  readonly #context: RenewalsContext;
  readonly #peers: RenewalsPeers;
  readonly #conditions: NodeConditions;
  readonly #timers: LeaderTimers;
  readonly #pending = new DeadlineQueue<Pending>();
  #unsent = new Set<Pending>();
  /** Unanswered RPCs, keyed by RPC id. */
  readonly #rpcs = new Map<number, RenewalRpc>();
  /** The batches that the leader has confirmed. Each completes when this node has applied the given index. */
  readonly #answered = new Map<Set<Pending>, LogIndex>();
  #last: number;

  constructor(
    context: RenewalsContext,
    peers: RenewalsPeers,
    timers: LeaderTimers,
    conditions: NodeConditions,
  ) {
    this.#context = context;
    this.#peers = peers;
    this.#conditions = conditions;
    this.#timers = timers;
    // Start the RPC ids in a new range at each start of the node, so that a late response from before a restart matches no
    // new RPC.
    this.#last = context.rpcBase * RPCS_PER_START;
  }

  /** The number of pending renewals. */
  get count(): number {
    return this.#pending.size;
  }

  add(renewal: Renewal): void {
    const pending = { ...renewal, group: this.#unsent, position: -1 };
    this.#unsent.add(pending);
    this.#pending.add(pending);
  }

  get deadline(): number {
    let { deadline } = this.#pending;
    for (const { askAt } of this.#rpcs.values()) deadline = Math.min(deadline, askAt);
    return deadline;
  }

  /** Sends the due RPCs to the leader, and rejects renewals that have timed out. */
  poll(now: number): void {
    if (this.count === 0) return;
    this.#expire(now);
    if (this.#unsent.size > 0 && this.#rpcs.size < MAX_RPCS) {
      this.#rpcs.set(++this.#last, { group: this.#unsent, askAt: now, asked: null });
      this.#unsent = new Set();
    }
    const { leader } = this.#context.raft;
    for (const [number, rpc] of this.#rpcs) {
      if (rpc.askAt > now && rpc.asked === leader) continue;
      rpc.askAt = now + ASK_EVERY_MS;
      rpc.asked = leader;
      if (leader !== null) this.#ask(leader, number, rpc);
    }
  }

  #expire(now: number): void {
    for (let due = this.#pending.takeDue(now); due !== undefined; due = this.#pending.takeDue(now)) {
      due.group.delete(due);
      if (due.group.size === 0) this.#answered.delete(due.group);
      due.reject(
        noLeaderError(
          "timed out waiting for a leader to confirm the renewal",
          "unknown",
          this.#conditions.whyNoLeader(),
        ),
      );
    }
    for (const [number, { group }] of this.#rpcs) if (group.size === 0) this.#rpcs.delete(number);
  }

  #ask(leader: NodeId, rpcId: number, { group }: RenewalRpc): void {
    const { id } = this.#context;
    const timers = Array.from(group, ({ name }) => name);
    if (leader === id) this.#timers.renew(timers, (index) => this.recordAnswer(rpcId, index));
    else this.#peers.rpc.post({ type: "RenewRequest", from: id, to: leader, call: rpcId, timers }, false);
  }

  /** Handles a peer's request. */
  answer({ from, to, call: rpcId, timers }: RenewRequest): void {
    this.#timers.renew(timers, (index) => {
      this.#peers.rpc.post({ type: "RenewResponse", from: to, to: from, call: rpcId, index }, false);
      this.#context.schedule();
    });
  }

  recordAnswer(number: number, index: LogIndex): void {
    const rpc = this.#rpcs.get(number);
    if (rpc === undefined) return;
    this.#rpcs.delete(number);
    this.#answered.set(rpc.group, index);
    if (this.#unsent.size > 0) this.#context.schedule();
  }

  noticeApplied(): void {
    if (this.count === 0) return;
    const { applied } = this.#context.applier;
    for (const [group, index] of this.#answered) {
      if (index > applied) continue;
      this.#answered.delete(group);
      for (const pending of group) {
        this.#pending.remove(pending);
        pending.resolve();
      }
    }
  }

  rejectAll(error: RaftLiteError): void {
    for (const { reject } of this.#pending.takeAll()) reject(error);
    this.#unsent.clear();
    this.#rpcs.clear();
    this.#answered.clear();
  }
}
