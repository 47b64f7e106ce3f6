import type { ExchangeRequest } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Turns } from "../../replica/turns.ts";
import type { LogStore } from "../../storage/log-store.ts";
import { hasOpenSlot, isInConfiguration } from "../admission/checks.ts";
import { joinRefusal } from "../admission/join-checks.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import type { NodeOptions } from "../node-options.ts";
import type { Applicants } from "./applicants.ts";
import { asSeenFrom } from "./durable-object-addresses.ts";
import type { PeerDirectory } from "./peer-directory.ts";
import type { Waker } from "./waking.ts";

interface JoinParts {
  readonly applicants: Applicants;
  readonly directory: PeerDirectory;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly turns: Turns;
  readonly waker: Waker;
}

/** What a join request adds to the response. */
export type JoinAnswer =
  | { readonly type: "none" }
  | { readonly type: "refuse"; readonly refusal: PeerRefusal }
  | { readonly type: "redirect"; readonly leaderAt: string };

const NONE: JoinAnswer = { type: "none" };

/** Answers senders that do not have the cluster's log yet. The leader decides on them, and other members redirect them. */
export class JoinRequests {
  readonly #parts: JoinParts;

  constructor(parts: JoinParts) {
    this.#parts = parts;
  }

  /** Answers an RPC that may be a join request. `from` is the sender's IP address. */
  answer(request: ExchangeRequest, from: string | undefined): JoinAnswer {
    const { directory, raft } = this.#parts;
    if (directory.own.clusterId === null) return NONE;
    const missed = request.clusterId === null ? missedBy(this.#parts, request) : null;
    if (request.joins === undefined && missed === null) return NONE;
    return raft.role === "Leader"
      ? this.#decide(request, from)
      : this.#redirect(request, raft.leader ?? missed);
  }

  #decide(request: ExchangeRequest, from: string | undefined): JoinAnswer {
    const { applicants, raft, turns } = this.#parts;
    const refusal = this.#hasPlace(request)
      ? null
      : (joinRefusal(raft.configuration!, request) ?? applicants.dialBack(request, from));
    // A refused node must not keep the cluster awake.
    if (refusal !== null) return { type: "refuse", refusal };
    turns.wake();
    return NONE;
  }

  /** Only a leader rejects a request. So even a node that cannot join is sent on to `target`, but does not wake this node. */
  #redirect(request: ExchangeRequest, target: NodeId | null): JoinAnswer {
    const { directory, id, raft, waker } = this.#parts;
    const mayJoin = this.#hasPlace(request) || joinRefusal(raft.configuration!, request) === null;
    if (mayJoin) waker.wakeForSender(request);
    const address = target === null ? null : directory.known.addressOf(target);
    return address === null ? NONE : { type: "redirect", leaderAt: asSeenFrom(request.to, id, address) };
  }

  /** Whether the sender need not be added as a learner: it is in the configuration, or may claim a voter slot. */
  #hasPlace(request: ExchangeRequest): boolean {
    const { directory } = this.#parts;
    if (isInConfiguration(request, directory.known.configuration)) return true;
    return request.joins?.cluster === undefined && mayClaimSlot(directory, request.id);
  }
}

/**
 * Whether the node may take an unclaimed voter slot: such a slot exists, and the node is in the peer list but not yet a
 * member.
 */
function mayClaimSlot({ known, bootstrap }: PeerDirectory, id: NodeId): boolean {
  const isListed = known.list.all.some(({ expectedId, state }) => expectedId === id || state.node?.id === id);
  return hasOpenSlot(known.configuration) && isListed && !bootstrap.isMember(id);
}

/**
 * Returns a later-joined member that a sender without a cluster id must be told about, or null. An initial member that does
 * not know its cluster id yet accepts messages only from nodes that it has discovered. The result is the leader or, without a
 * leader, a random such voter, because that voter may be the only one that can win an election.
 */
function missedBy(parts: JoinParts, request: ExchangeRequest): NodeId | null {
  const { directory, id: self, log, options, raft } = parts;
  if (!isInConfiguration(request, directory.known.configuration)) return null;
  const voters = directory.known.memberIds();
  if (raft.leader === null && !voters.includes(request.id)) return null;
  // Check the first configuration as well as the peer list. This node may have been restarted with a list that includes
  // later voters, which the sender's list lacks.
  const initialMembers = log.configurations[0]?.configuration.slots ?? [];
  const mayBeMissed = (id: NodeId) =>
    !directory.known.isInPeerList(id) || !initialMembers.some((slot) => slot.id === id);
  const later = (raft.leader === null ? voters : [raft.leader]).filter(
    (id) => id !== self && id !== request.id && mayBeMissed(id),
  );
  return later[later.length > 1 ? options.host.random32() % later.length : 0] ?? null;
}
