import type { RaftLiteError } from "../../errors.ts";
import type { NodeConditions } from "../../health/conditions.ts";
import type { Peers } from "../../node/peers.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import { StorePolicy } from "../../store/store-policy.ts";
import type { Due } from "../deadline-queue.ts";
import { DeadlineQueue } from "../deadline-queue.ts";
import type { RenewRequest } from "../messages.ts";
import type { Uses } from "../node-context.ts";
import { noLeaderError } from "../refusals.ts";
import type { AdmissionPolicy } from "../writes/admission-policy.ts";
import type { LeaderTimers } from "./leader-timers.ts";

type RenewalsContext = Uses<"applier" | "clock" | "rpcBase" | "id" | "raft" | "schedule">;
type RenewalsPeers = Pick<Peers, "rpc">;
type Respond = (index: LogIndex) => void;

/** After this time without an answer the leader is asked again. */
const ASK_EVERY_MS = 250;
const RPCS_PER_START = 2 ** 30;
/**
 * With this many RPCs pending, further renewals wait and share one RPC. Otherwise thousands would pile up while there is no
 * leader.
 */
const MAX_RPCS = 16;
/** An RPC takes no more expired keys once their total length reaches this. */
const MAX_EXPIRED_CHARACTERS = 32 << 10;

interface Renewal {
  /** A timer's name, or expired keys. */
  readonly names: readonly string[];
  readonly deadline: number;
  readonly resolve: () => void;
  readonly reject: (error: RaftLiteError) => void;
}

interface Pending extends Renewal, Due {
  /** The renewals that are sent to the leader in the same RPC. */
  readonly group: Set<Pending>;
  readonly isOfExpired: boolean;
}

interface RenewalRpc {
  readonly isOfExpired: boolean;
  readonly group: Set<Pending>;
  askAt: number;
  asked: NodeId | null;
}

/**
 * Forwards clients' timer renewals to the leader (leader-timers.ts). A renewal creates no log entry.
 *
 * Reads ask for the deletion of expired keys in the same way (expired-reads.ts), but in RPCs of their own, so that no renewal
 * waits for a commit.
 */
export class Renewals {
  readonly #context: RenewalsContext;
  readonly #peers: RenewalsPeers;
  readonly #conditions: NodeConditions;
  readonly #timers: LeaderTimers;
  readonly #policy: AdmissionPolicy;
  readonly #pending = new DeadlineQueue<Pending>();
  #unsent = new Set<Pending>();
  #unsentExpired = new Set<Pending>();
  #expiredCharacters = 0;
  /** At the leader: the requests that are answered when their deletions are applied. */
  #deleting: { readonly index: LogIndex; readonly term: Term; readonly respond: Respond }[] = [];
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
    policy: AdmissionPolicy,
  ) {
    this.#context = context;
    this.#peers = peers;
    this.#conditions = conditions;
    this.#timers = timers;
    this.#policy = policy;
    // Start the RPC ids in a new range at each start of the node, so that a late response from before a restart matches no
    // new RPC.
    this.#last = context.rpcBase * RPCS_PER_START;
  }

  /** The number of pending renewals. */
  get count(): number {
    return this.#pending.size;
  }

  add(renewal: Renewal): void {
    const pending = { ...renewal, group: this.#unsent, isOfExpired: false, position: -1 };
    this.#unsent.add(pending);
    this.#pending.add(pending);
  }

  /** Asks the leader to delete those of the named keys that have expired. Resolves when this node has applied that. */
  addExpired(request: Renewal): void {
    const pending = { ...request, group: this.#unsentExpired, isOfExpired: true, position: -1 };
    this.#unsentExpired.add(pending);
    this.#pending.add(pending);
    for (const key of request.names) this.#expiredCharacters += key.length;
    if (this.#expiredCharacters >= MAX_EXPIRED_CHARACTERS) this.#groupExpired();
  }

  #groupExpired(): void {
    this.#rpcs.set(++this.#last, { group: this.#unsentExpired, isOfExpired: true, askAt: 0, asked: null });
    this.#unsentExpired = new Set();
    this.#expiredCharacters = 0;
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
    if (this.#unsentExpired.size > 0) this.#groupExpired();
    if (this.#unsent.size > 0 && this.#renewalRpcs < MAX_RPCS) {
      this.#rpcs.set(++this.#last, { group: this.#unsent, isOfExpired: false, askAt: now, asked: null });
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

  get #renewalRpcs(): number {
    return [...this.#rpcs.values()].filter(({ isOfExpired }) => !isOfExpired).length;
  }

  #expire(now: number): void {
    for (let due = this.#pending.takeDue(now); due !== undefined; due = this.#pending.takeDue(now)) {
      due.group.delete(due);
      if (due.group.size === 0) this.#answered.delete(due.group);
      const cause = this.#conditions.whyNoLeader();
      due.reject(
        due.isOfExpired
          ? noLeaderError("timed out waiting for a leader to delete the read's expired keys", "none", cause)
          : noLeaderError("timed out waiting for a leader to confirm the renewal", "unknown", cause),
      );
    }
    for (const [number, { group }] of this.#rpcs) if (group.size === 0) this.#rpcs.delete(number);
  }

  #ask(leader: NodeId, rpcId: number, { group, isOfExpired }: RenewalRpc): void {
    const { id } = this.#context;
    const names = [...group].flatMap(({ names }) => names);
    const asked = isOfExpired ? { timers: [], expired: [...new Set(names)] } : { timers: names };
    if (leader === id) this.#serve(asked, (index) => this.recordAnswer(rpcId, index));
    else this.#peers.rpc.post({ type: "RenewRequest", from: id, to: leader, call: rpcId, ...asked }, false);
  }

  /** Does not respond unless this node leads. The sender then asks again. */
  #serve({ timers, expired }: Pick<RenewRequest, "timers" | "expired">, respond: Respond): void {
    const { clock, raft } = this.#context;
    if (expired === undefined) this.#timers.renew(timers, respond);
    else if (raft.role === "Leader") {
      const keys = expired.map((key) => ({ key, isPrefix: false }));
      const index =
        this.#policy instanceof StorePolicy ? this.#policy.deleteExpired(() => keys, clock.now()) : 0;
      if (typeof index === "number") this.#deleting.push({ index, term: raft.term, respond });
    }
  }

  #answerDeleting(): void {
    const { applier, raft } = this.#context;
    // In another term, a different entry may have that index.
    const current = this.#deleting.filter(({ term }) => term === raft.term);
    this.#deleting = current.filter(({ index }) => index > applier.applied);
    for (const { index, respond } of current) if (index <= applier.applied) respond(applier.applied);
  }

  /** Handles a peer's request. */
  answer({ from, to, call: rpcId, ...asked }: RenewRequest): void {
    this.#serve(asked, (index) => {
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
    if (this.#deleting.length > 0) this.#answerDeleting();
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

  rejectAll(error: (outcome: "none" | "unknown") => RaftLiteError): void {
    for (const { reject, isOfExpired } of this.#pending.takeAll())
      reject(error(isOfExpired ? "none" : "unknown"));
    this.#unsent.clear();
    this.#unsentExpired.clear();
    this.#rpcs.clear();
    this.#answered.clear();
  }
}
