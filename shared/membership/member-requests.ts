import type { ErrorCode } from "../error-codes.ts";
import { RaftLiteError } from "../errors.ts";
import { nodeIdProblem } from "../protocol/ids.ts";
import type { ChangeRefusal, NodeId } from "../raft/types.ts";
import type { MemberStatus, MembersRequest } from "../replica/messages.ts";
import type { Availability, Outbox } from "../replica/neighbors.ts";
import type { Clock } from "../replica/ports.ts";
import { noLeaderError } from "../replica/refusals.ts";
import type { EventHandlers, Service } from "../replica/services.ts";
import { NEVER } from "../replica/services.ts";
import type { PeerRecords } from "../storage/peer-records.ts";
import type { AnswerParts, MembersAnswer, MembersQuestion } from "./member-answers.ts";
import { MemberAnswers, PENDING } from "./member-answers.ts";
import type { TransferRefusal } from "./requested-transfer.ts";

interface MembersParts extends AnswerParts {
  readonly availability: Availability;
  readonly clock: Clock;
  readonly outbox: Outbox;
  readonly peerRecords: PeerRecords;
  readonly rpcBase: number;
}

/**
 * A string is the id of a member to remove. An object asks for a transfer of leadership: to the voter `transferTo`, or with
 * null to a voter that the leader picks.
 */
export type MemberChange = NodeId | { readonly transferTo: NodeId | null };

/**
 * How often a membership request is resent to the leader. Retries are needed because the leader may have changed, or may be
 * busy with another membership change.
 */
const ASK_EVERY_MS = 200;
/** How long a transfer's target may be silent. The leader of a quiesced cluster must first wake it. */
const UNREACHABLE_AFTER_MS = 2000;
const RPCS_PER_START = 2 ** 24;

interface Removal {
  readonly type: "remove";
  readonly id: NodeId;
  /** The member's store id, from the leader's first response. */
  storeId?: string;
}

interface Transfer {
  readonly type: "transfer";
  readonly to: NodeId | null;
  /** The first leader that was asked. */
  from?: NodeId;
  /** The term in which the transfer was asked for. To ask again in a later term would make rival transfers undo each other. */
  term?: number;
  /** From when a silent target is a reason to refuse. Never, once a leader has accepted the transfer. */
  refusableAt: number;
}

type Goal = { readonly type: "list" } | Removal | Transfer;

interface MemberRequest {
  readonly goal: Goal;
  readonly deadline: number;
  readonly resolve: (members: readonly MemberStatus[]) => void;
  readonly reject: (error: RaftLiteError) => void;
  /** When to ask the leader again. */
  askAt: number;
}

/**
 * Requests to list the members, to remove a member or to transfer leadership. The leader answers them, whichever node received them.
 *
 * Where node ids may be reused, a removal first learns the member's store id and then includes it. So a repeated or late
 * request does not remove a later member with the same node id. A transfer names the leader's term for the same reason.
 * It ends when the wanted leader, or that of a later term, answers a request for the list.
 */
export class MemberRequests implements Service {
  dueAt: number = NEVER;
  readonly on: EventHandlers = {
    MembersRequest: (request, now) => this.#answer(request, now),
    MembersResponse: (response, now) => {
      this.#takeAnswer(response.call, response, now);
      this.#plan();
    },
    reject: (errorOf) => this.#rejectAll(errorOf("unknown")),
  };
  readonly #parts: MembersParts;
  readonly #waiting = new Map<number, MemberRequest>();
  readonly #answers: MemberAnswers;
  #lastRpcId: number;

  constructor(parts: MembersParts) {
    this.#parts = parts;
    this.#answers = new MemberAnswers(parts);
    // Start the request ids in a new range at each start of the node, so that a late response from before a restart matches
    // no new request.
    this.#lastRpcId = parts.rpcBase * RPCS_PER_START;
  }

  /** Resolves with all members, after completing `change`. With null, it only lists them. */
  ask(change: MemberChange | null, timeoutMs: number): Promise<readonly MemberStatus[]> {
    const { clock, turns } = this.#parts;
    const now = clock.now();
    const goal = goalOf(change, now + Math.min(UNREACHABLE_AFTER_MS, timeoutMs / 2));
    // A peer would drop a message with such an id.
    if (goal.type === "transfer" && goal.to !== null && nodeIdProblem(goal.to) !== null)
      return Promise.reject(refusalError(goal, "unknown-member"));
    turns.wake();
    return new Promise((resolve, reject) => {
      this.#waiting.set(++this.#lastRpcId, { goal, deadline: now + timeoutMs, resolve, reject, askAt: now });
      this.#plan();
      turns.schedule();
    });
  }

  #plan(): void {
    this.dueAt = NEVER;
    for (const { deadline, askAt } of this.#waiting.values())
      this.dueAt = Math.min(this.dueAt, deadline, askAt);
  }

  /** Sends the due requests to the leader, or answers them if this node leads. */
  run(now: number): void {
    for (const [rpcId, waiting] of this.#waiting) {
      if (waiting.deadline <= now) this.#settle(rpcId, waiting, PENDING, now);
      else if (waiting.askAt <= now) this.#askLeader(rpcId, waiting, now);
    }
    this.#plan();
  }

  #askLeader(rpcId: number, waiting: MemberRequest, now: number): void {
    const { id, outbox, raft } = this.#parts;
    const { leader } = raft;
    waiting.askAt = now + ASK_EVERY_MS;
    if (leader === null) return;
    const { goal } = waiting;
    if (goal.type === "transfer") recordAsking(goal, leader, raft.term);
    const question = questionOf(goal, leader, raft.term);
    if (raft.role === "Leader") this.#takeAnswer(rpcId, this.#answers.answer(question, now), now);
    else outbox.post({ type: "MembersRequest", from: id, to: leader, call: rpcId, ...question });
  }

  /** Handles a peer's request. */
  #answer(request: MembersRequest, now: number): void {
    const { id, outbox, raft } = this.#parts;
    if (raft.role !== "Leader") return;
    const answer = this.#answers.answer(request, now);
    outbox.post({ type: "MembersResponse", from: id, to: request.from, call: request.call, ...answer });
  }

  #takeAnswer(rpcId: number, answer: MembersAnswer, now: number): void {
    const waiting = this.#waiting.get(rpcId);
    if (waiting === undefined) return;
    recordProgress(waiting, answer, now);
    const { goal } = waiting;
    this.#settle(rpcId, waiting, goal.type === "transfer" ? judge(goal, answer, now) : answer, now);
  }

  /** Ends the request if it is complete, refused or overdue. */
  #settle(rpcId: number, waiting: MemberRequest, { members, problem }: MembersAnswer, now: number): void {
    const { goal, deadline, resolve, reject } = waiting;
    if (members !== undefined) resolve(members);
    else if (problem !== null) reject(refusalError(goal, problem));
    else if (deadline <= now) reject(this.#timeoutError(goal));
    else return;
    this.#waiting.delete(rpcId);
  }

  #timeoutError(goal: Goal): RaftLiteError {
    if (goal.type === "transfer" && goal.from !== undefined) {
      const message =
        "timed out waiting for the new leader; it may be too far behind, or may still take over";
      return new RaftLiteError("timeout", message, { status: 503, details: { outcome: "unknown" } });
    }
    const outcome = goal.type === "remove" ? "unknown" : "none";
    return noLeaderError(
      "timed out waiting for a leader to respond",
      outcome,
      this.#parts.availability.whyNoLeader(),
    );
  }

  #rejectAll(error: RaftLiteError): void {
    const { id, peerRecords } = this.#parts;
    for (const { goal, resolve, reject } of this.#waiting.values()) {
      // A request to remove this node itself gets no regular response, because the leader rejects all RPCs from a removed
      // node. Such a rejection proves that the removal is committed, so report success.
      if (goal.type === "remove" && goal.id === id && peerRecords.isRemoved)
        resolve(this.#answers.list().filter((one) => one.id !== id));
      else reject(error);
    }
    this.#waiting.clear();
    this.#plan();
  }
}

function goalOf(change: MemberChange | null, refusableAt: number): Goal {
  if (change === null) return { type: "list" };
  return typeof change === "string"
    ? { type: "remove", id: change }
    : { type: "transfer", to: change.transferTo, refusableAt };
}

/** Records the leader and the term in which a transfer is first asked for. */
function recordAsking(transfer: Transfer, leader: NodeId, term: number): void {
  transfer.from ??= leader;
  if (!isWanted(transfer, leader)) transfer.term ??= term;
}

/** Records that the leader has accepted a transfer, or has named the store id for a removal's second request. */
function recordProgress(request: MemberRequest, { storeId, problem }: MembersAnswer, now: number): void {
  const { goal } = request;
  if (goal.type === "transfer" && problem === null) goal.refusableAt = NEVER;
  if (goal.type === "remove" && goal.storeId === undefined && storeId !== undefined) {
    goal.storeId = storeId;
    request.askAt = now;
  }
}

const LIST_ONLY: MembersQuestion = { remove: null };

function questionOf(goal: Goal, leader: NodeId, term: number): MembersQuestion {
  switch (goal.type) {
    case "list":
      return LIST_ONLY;
    case "remove":
      return { remove: goal.id, ...(goal.storeId && { storeId: goal.storeId }) };
    case "transfer":
      // Once leadership has moved, the list shows whether it went to the right member.
      if (isWanted(goal, leader) || goal.term !== term) return LIST_ONLY;
      return { remove: null, transferTerm: term, ...(goal.to !== null && { transferTo: goal.to }) };
  }
}

/** Whether `leader` fulfills the transfer: it is the target or, without a target, any other than the first leader. */
function isWanted({ to, from }: Transfer, leader: NodeId | undefined): boolean {
  return to === null ? leader !== from : leader === to;
}

/** Returns what a leader's answer means for a transfer. */
function judge(transfer: Transfer, answer: MembersAnswer, now: number): MembersAnswer {
  const { members, problem } = answer;
  if (members !== undefined && !isWanted(transfer, members.find(({ state }) => state === "Leader")?.id))
    return { problem: "superseded" };
  return problem === "member-unreachable" && now < transfer.refusableAt ? PENDING : answer;
}

const REASONS: {
  readonly [reason in (ChangeRefusal | TransferRefusal | "superseded") & ErrorCode]?: readonly [
    number,
    string,
  ];
} = {
  "unknown-member": [404, "there is no member with that id"],
  "last-voter": [409, "it is the last voter"],
  "not-a-voter": [409, "it is a learner; name a voter"],
  "member-unreachable": [
    409,
    "the leader has no contact with a voter that could take over; start it, or name another",
  ],
  superseded: [
    409,
    "another election or transfer came first, and leadership may have moved; check the members",
  ],
  "no-majority": [409, "a majority of the remaining voters must be reachable; start one of them first"],
};

function refusalError(goal: Goal, problem: string): RaftLiteError {
  const [status, why] = REASONS[problem as keyof typeof REASONS] ?? [409, problem];
  const error = (message: string) => new RaftLiteError(problem as ErrorCode, message, { status });
  switch (goal.type) {
    case "list":
      return error(`cannot list the members: ${why}`);
    case "remove":
      return error(`cannot remove node ${goal.id}: ${why}`);
    case "transfer": {
      const target = goal.to === null ? "" : ` to ${goal.to.slice(0, 40)}`;
      return error(
        `cannot transfer leadership${target}: ${problem === "last-voter" ? "there is no other voter" : why}`,
      );
    }
  }
}
