import type { ErrorCode } from "../error-codes.ts";
import { RaftLiteError } from "../errors.ts";
import { nodeIdProblem } from "../protocol/ids.ts";
import { findNode, nodesOf } from "../raft/configuration.ts";
import { findMember } from "../raft/quorum.ts";
import type { ChangeRefusal, NodeId } from "../raft/types.ts";
import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { MemberStatus, MembersRequest } from "../replica/messages.ts";
import type { Availability, Outbox } from "../replica/neighbors.ts";
import type { Clock } from "../replica/ports.ts";
import { noLeaderError } from "../replica/refusals.ts";
import type { EventHandlers, Service } from "../replica/services.ts";
import type { Turns } from "../replica/turns.ts";
import type { PeerRecords } from "../storage/peer-records.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";
import type { TransferRefusal } from "./requested-transfer.ts";
import { RequestedTransfer } from "./requested-transfer.ts";

interface MembersParts {
  readonly availability: Availability;
  readonly clock: Clock;
  readonly core: CoreRequests;
  readonly directory: PeerDirectory;
  readonly durable: DurableView;
  readonly id: NodeId;
  readonly outbox: Outbox;
  readonly peerRecords: PeerRecords;
  readonly raft: RaftReader;
  readonly rpcBase: number;
  readonly turns: Turns;
}

/**
 * How often a membership request is resent to the leader. Retries are needed because the leader may have changed, or may be
 * busy with another membership change.
 */
const ASK_EVERY_MS = 200;
/** How long a transfer's target may be silent. The leader of a quiesced cluster must first wake it. */
const UNREACHABLE_AFTER_MS = 2000;
const RPCS_PER_START = 2 ** 24;

interface Transfer {
  readonly to: NodeId | null;
  /** The first leader that was asked. */
  from?: NodeId;
  /** The term in which the transfer was asked for. To ask again in a later term would make rival transfers undo each other. */
  term?: number;
  /** From when a silent target is a reason to refuse. Never, once a leader has accepted the transfer. */
  refusableAt: number;
}

type Question = Pick<MembersRequest, "remove" | "storeId" | "transferTerm" | "transferTo">;

interface MemberRequest {
  /** The member to remove. null: the request is only for the list. */
  readonly remove: NodeId | null;
  /** The store id of the member to remove, from the leader's first response. */
  storeId?: string;
  readonly transfer: Transfer | null;
  readonly deadline: number;
  readonly resolve: (members: readonly MemberStatus[]) => void;
  readonly reject: (error: RaftLiteError) => void;
  askAt: number;
}

/** The leader's response: the members if the request is complete, otherwise the problem. */
interface MembersAnswer {
  readonly members?: readonly MemberStatus[];
  /** The store id that the sender must include when it repeats the request. */
  readonly storeId?: string;
  readonly problem: string | null;
}

/**
 * Requests to list the members, to remove a member or to transfer leadership. The leader answers them, whichever node received them.
 *
 * Where node ids may be reused, a removal first learns the member's store id and then includes it. So a repeated or late
 * request does not remove a later member with the same node id. A transfer names the leader's term for the same reason.
 * It ends when the wanted leader, or that of a later term, answers a request for the list.
 */
export class MemberRequests implements Service {
  dueAt: number = Number.POSITIVE_INFINITY;
  readonly on: EventHandlers = {
    MembersRequest: (request, now) => this.#answer(request, now),
    MembersResponse: (response, now) => {
      this.#settle(response.call, response, now);
      this.#plan();
    },
    reject: (errorOf) => this.#rejectAll(errorOf("unknown")),
  };
  readonly #parts: MembersParts;
  readonly #waiting = new Map<number, MemberRequest>();
  readonly #requestedTransfer: RequestedTransfer;
  #last: number;

  constructor(parts: MembersParts) {
    this.#parts = parts;
    this.#requestedTransfer = new RequestedTransfer(parts);
    // Start the request ids in a new range at each start of the node, so that a late response from before a restart matches
    // no new request.
    this.#last = parts.rpcBase * RPCS_PER_START;
  }

  /** Resolves with all members, after completing `change`. */
  ask(change: MemberChange | null, timeoutMs: number): Promise<readonly MemberStatus[]> {
    const now = this.#parts.clock.now();
    const refusableAt = now + Math.min(UNREACHABLE_AFTER_MS, timeoutMs / 2);
    const remove = typeof change === "string" ? change : null;
    const transfer =
      change === null || typeof change === "string" ? null : { to: change.transferTo, refusableAt };
    // A peer would drop a message with such an id.
    if (transfer?.to != null && nodeIdProblem(transfer.to) !== null)
      return Promise.reject(refusalText({ remove, transfer }, "unknown-member"));
    this.#parts.turns.wake();
    return new Promise((resolve, reject) => {
      const deadline = now + timeoutMs;
      this.#waiting.set(++this.#last, { remove, transfer, deadline, resolve, reject, askAt: now });
      this.#plan();
      this.#parts.turns.schedule();
    });
  }

  #plan(): void {
    this.dueAt = Number.POSITIVE_INFINITY;
    for (const { deadline, askAt } of this.#waiting.values())
      this.dueAt = Math.min(this.dueAt, deadline, askAt);
  }

  /** Sends the due requests to the leader, or answers them if this node leads. */
  run(now: number): void {
    const { raft, id } = this.#parts;
    for (const [rpcId, waiting] of this.#waiting) {
      const { deadline, askAt } = waiting;
      if (deadline <= now) {
        this.#settle(rpcId, { problem: null }, now);
        continue;
      }
      if (askAt > now) continue;
      waiting.askAt = now + ASK_EVERY_MS;
      const { leader } = raft;
      if (leader === null) continue;
      const question = questionOf(waiting, leader, raft.term);
      if (raft.role === "Leader") this.#settle(rpcId, this.#decide(question, now), now);
      else
        this.#parts.outbox.post(
          { type: "MembersRequest", from: id, to: leader, call: rpcId, ...question },
          false,
        );
    }
    this.#plan();
  }

  /** Handles a peer's request. */
  #answer(request: MembersRequest, now: number): void {
    const { raft, id } = this.#parts;
    if (raft.role !== "Leader") return;
    const { from: to, call: rpcId } = request;
    this.#parts.outbox.post(
      { type: "MembersResponse", from: id, to, call: rpcId, ...this.#decide(request, now) },
      false,
    );
  }

  #settle(rpcId: number, answer: MembersAnswer, now: number): void {
    const waiting = this.#waiting.get(rpcId);
    if (waiting === undefined) return;
    const { remove, transfer, deadline, resolve, reject } = waiting;
    const { members, storeId, problem } = transfer === null ? answer : judge(transfer, answer, now);
    if (storeId !== undefined && waiting.storeId === undefined)
      Object.assign(waiting, { storeId, askAt: now });
    if (members !== undefined) resolve(members);
    else if (problem !== null) reject(refusalText(waiting, problem));
    else if (deadline > now) return;
    else if (transfer?.from !== undefined) {
      const message =
        "timed out waiting for the new leader; it may be too far behind, or may still take over";
      reject(new RaftLiteError("timeout", message, { status: 503, details: { outcome: "unknown" } }));
    } else {
      const outcome = remove === null ? "none" : "unknown";
      reject(
        noLeaderError(
          "timed out waiting for a leader to respond",
          outcome,
          this.#parts.availability.whyNoLeader(),
        ),
      );
    }
    this.#waiting.delete(rpcId);
  }

  #decide({ remove, storeId, transferTerm, transferTo }: Question, now: number): MembersAnswer {
    const { raft } = this.#parts;
    const { configuration } = raft;
    if (configuration === null) return { problem: null };
    if (transferTerm !== undefined)
      return { problem: transferTerm === raft.term ? this.#requestedTransfer.start(transferTo, now) : null };
    if (remove !== null) {
      const member = findNode(configuration, remove);
      const isKnown = member !== undefined || configuration.removed?.some(({ id }) => id === remove) === true;
      if (!isKnown) return { problem: "unknown-member" };
      if (member && storeId === undefined) return { storeId: member.storeId, problem: null };
      // If the member with this node id now has another data directory, it is a replacement and must stay. The requested
      // removal has succeeded, because a replacement is added only after the removal is committed.
      if (member && member.storeId !== (storeId ?? member.storeId))
        return { members: this.#list(), problem: null };
      const result = this.#parts.core.removeMember(remove, now);
      const reason = result.accepted ? null : result.reason;
      if (reason === "last-voter" || reason === "no-majority") return { problem: reason };
      // The removal is complete when its entry is committed.
      const { configuration: next, configurationIndex } = raft;
      const hasGone = next !== null && findNode(next, remove) === undefined;
      if (!hasGone || configurationIndex > raft.view().commitIndex) return { problem: null };
    }
    return { members: this.#list(), problem: null };
  }

  #list(): MemberStatus[] {
    const { raft, id: self } = this.#parts;
    const { directory } = this.#parts;
    const configuration = raft.configuration!;
    const { peers } = raft.view();
    return nodesOf(configuration).map(({ id }) => {
      const known = peers.find((peer) => peer.id === id);
      const isSelf = id === self;
      return {
        id,
        role: findMember(configuration, id) === undefined ? "learner" : "voter",
        state: id === raft.leader ? "Leader" : "Follower",
        address: (isSelf ? directory.memberAddress : directory.known.addressOf(id)) ?? "",
        lag: isSelf ? 0 : this.#parts.durable.knownLagOf(known),
        contactMs: isSelf ? 0 : wholeMs(known?.contactMs),
        version: directory.versions.releaseOf(id),
      };
    });
  }

  #rejectAll(error: RaftLiteError): void {
    const { id } = this.#parts;
    for (const { remove, resolve, reject } of this.#waiting.values()) {
      // A request to remove this node itself gets no regular response, because the leader rejects all RPCs from a removed
      // node. Such a rejection proves that the removal is committed, so report success.
      if (remove === id && this.#parts.peerRecords.isRemoved)
        resolve(this.#list().filter((one) => one.id !== id));
      else reject(error);
    }
    this.#waiting.clear();
    this.#plan();
  }
}

function questionOf({ remove, storeId, transfer }: MemberRequest, leader: NodeId, term: number): Question {
  if (transfer === null) return { remove, ...(storeId && { storeId }) };
  transfer.from ??= leader;
  if (isWanted(transfer, leader)) return { remove };
  transfer.term ??= term;
  if (transfer.term !== term) return { remove };
  return { remove, transferTerm: term, ...(transfer.to !== null && { transferTo: transfer.to }) };
}

function isWanted({ to, from }: Transfer, leader: NodeId | undefined): boolean {
  return to === null ? leader !== from : leader === to;
}

/** Returns what a leader's answer means for a transfer. */
function judge(transfer: Transfer, answer: MembersAnswer, now: number): MembersAnswer {
  const { members, problem } = answer;
  if (members !== undefined && !isWanted(transfer, members.find(({ state }) => state === "Leader")?.id))
    return { problem: "superseded" };
  if (problem === null) transfer.refusableAt = Number.POSITIVE_INFINITY;
  return problem === "member-unreachable" && now < transfer.refusableAt ? { problem: null } : answer;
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

function refusalText(
  { remove, transfer }: Pick<MemberRequest, "remove" | "transfer">,
  problem: string,
): RaftLiteError {
  const [status, why] = REASONS[problem as keyof typeof REASONS] ?? [409, problem];
  const message =
    transfer === null
      ? `cannot remove node ${remove}: ${why}`
      : `cannot transfer leadership${transfer.to === null ? "" : ` to ${transfer.to.slice(0, 40)}`}: ${problem === "last-voter" ? "there is no other voter" : why}`;
  return new RaftLiteError(problem as ErrorCode, message, { status });
}

function wholeMs(ms: number | null | undefined): number | null {
  return ms == null ? null : Math.round(ms);
}

/** The id of a member to remove, or a transfer of leadership: to a voter, or with null to the one that the leader picks. */
export type MemberChange = NodeId | { readonly transferTo: NodeId | null };
