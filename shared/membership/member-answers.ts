import { findNode, nodesOf } from "../raft/configuration.ts";
import { findMember } from "../raft/quorum.ts";
import type { NodeId, Term } from "../raft/types.ts";
import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { MemberStatus, MembersRequest } from "../replica/messages.ts";
import type { Turns } from "../replica/turns.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";
import { RequestedTransfer } from "./requested-transfer.ts";

export interface AnswerParts {
  readonly core: CoreRequests;
  readonly directory: PeerDirectory;
  readonly durable: DurableView;
  readonly id: NodeId;
  readonly raft: RaftReader;
  readonly turns: Turns;
}

export type MembersQuestion = Pick<MembersRequest, "remove" | "storeId" | "transferTerm" | "transferTo">;

/** The leader's response: the members if the request is complete, or the reason why it is refused. */
export interface MembersAnswer {
  readonly members?: readonly MemberStatus[];
  /** The store id that the sender must include when it repeats the request. */
  readonly storeId?: string;
  readonly problem: string | null;
}

/** The request is neither complete nor refused, so the sender repeats it. */
export const PENDING: MembersAnswer = { problem: null };

/** The leader's side of `MemberRequests`. */
export class MemberAnswers {
  readonly #parts: AnswerParts;
  readonly #requestedTransfer: RequestedTransfer;

  constructor(parts: AnswerParts) {
    this.#parts = parts;
    this.#requestedTransfer = new RequestedTransfer(parts);
  }

  answer({ remove, storeId, transferTerm, transferTo }: MembersQuestion, now: number): MembersAnswer {
    if (this.#parts.raft.configuration === null) return PENDING;
    if (transferTerm !== undefined) return this.#transfer(transferTerm, transferTo, now);
    return remove === null ? this.#complete() : this.#remove(remove, storeId, now);
  }

  #transfer(term: Term, to: NodeId | undefined, now: number): MembersAnswer {
    if (term !== this.#parts.raft.term) return PENDING;
    const outcome = this.#requestedTransfer.start(to, now);
    return outcome.type === "refused" ? { problem: outcome.reason } : PENDING;
  }

  #remove(id: NodeId, storeId: string | undefined, now: number): MembersAnswer {
    const { core, raft } = this.#parts;
    const configuration = raft.configuration!;
    const member = findNode(configuration, id);
    if (member === undefined) {
      if (!configuration.removed?.some((one) => one.id === id)) return { problem: "unknown-member" };
    } else if (storeId === undefined) {
      return { storeId: member.storeId, problem: null };
    } else if (storeId !== member.storeId) {
      // The member with this node id is a replacement and must stay. The requested removal has succeeded, because a
      // replacement is added only after the removal is committed.
      return this.#complete();
    }
    const result = core.removeMember(id, now);
    const reason = result.accepted ? null : result.reason;
    if (reason === "last-voter" || reason === "no-majority") return { problem: reason };
    return this.#isRemovalCommitted(id) ? this.#complete() : PENDING;
  }

  #isRemovalCommitted(id: NodeId): boolean {
    const { raft } = this.#parts;
    return (
      findNode(raft.configuration!, id) === undefined && raft.configurationIndex <= raft.view().commitIndex
    );
  }

  #complete(): MembersAnswer {
    return { members: this.list(), problem: null };
  }

  /** The members, as this node sees them. */
  list(): MemberStatus[] {
    const { directory, durable, id: self, raft } = this.#parts;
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
        lag: isSelf ? 0 : durable.knownLagOf(known),
        contactMs: isSelf ? 0 : wholeMs(known?.contactMs),
        version: directory.versions.releaseOf(id),
      };
    });
  }
}

function wholeMs(ms: number | null | undefined): number | null {
  return ms == null ? null : Math.round(ms);
}
