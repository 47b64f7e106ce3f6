import type { NodeId } from "../../raft/types.ts";
import type { OwnMembership } from "../identity/own-membership.ts";
import { FOREIGN_CLUSTER, NOT_A_MEMBER, onlyItselfRefusal, REMOVED } from "../identity/peer-refusals.ts";
import type { Bootstrap } from "./bootstrap.ts";
import type { Discovery } from "./discovery.ts";
import type { KnownPeers } from "./known-peers.ts";
import type { ListedAddress } from "./peer-list.ts";
import { idAt } from "./peer-list.ts";

/** Whether the nodes in the peer list belong to the cluster of this node's data. */
export type ClusterCheck =
  /** Some address has not been tried yet. */
  | { readonly verdict: "pending" }
  | { readonly verdict: "passed" }
  /** Every node that has responded is of another cluster. `address` is that of the first. */
  | { readonly verdict: "foreign"; readonly address: string };

/** Decides which of the rejections that discovery has met are worth reporting. */
export class PeerListProblems {
  readonly #id: NodeId;
  readonly #known: KnownPeers;
  readonly #own: OwnMembership;
  readonly #bootstrap: Bootstrap;
  readonly #discovery: Discovery;

  constructor(id: NodeId, known: KnownPeers, own: OwnMembership, bootstrap: Bootstrap, discovery: Discovery) {
    this.#id = id;
    this.#known = known;
    this.#own = own;
    this.#bootstrap = bootstrap;
    this.#discovery = discovery;
  }

  /** Checks whether a joining node was pointed at the wrong cluster. */
  checkCluster(): ClusterCheck {
    const { others, isAllTried } = this.#known.list.summary;
    if (!isAllTried) return { verdict: "pending" };
    const answered = others.filter(({ isHint, state }) => !isHint && state.type !== "silent");
    const isForeign = answered.every(({ state }) => state.refusal?.code === FOREIGN_CLUSTER);
    return isForeign && answered[0]
      ? { verdict: "foreign", address: answered[0].address }
      : { verdict: "passed" };
  }

  /** Returns one line on why discovery keeps this node or one of its peers out of the cluster, or null. */
  describe(): string | null {
    if (this.#bootstrap.plan?.action === "wait") return this.#bootstrap.plan.reason;
    const [first] = this.#known.list.all;
    if (first && this.#bootstrap.findsOnlyItself()) return onlyItselfRefusal(this.#id, first.address).message;
    // If this node is a member, it does not report peer list entries for which the cluster has no voter slot, because they
    // are harmless.
    const problems = this.#known.list.all.flatMap((one) =>
      one.state.refusal === null || this.#isOutdated(one) ? [] : one.state.refusal,
    );
    return (
      (this.#discovery.outside ?? problems.find(({ code }) => code !== NOT_A_MEMBER))?.message ??
      this.#bootstrap.plan?.reason ??
      null
    );
  }

  /** Whether the problem at this address no longer matters to a member: it served only for joining, or its node was removed. */
  #isOutdated(listed: ListedAddress): boolean {
    return this.#own.isCommittedMember && (listed.isHint || this.#concernsRemovedMember(listed));
  }

  #concernsRemovedMember(listed: ListedAddress): boolean {
    const { node, refusal } = listed.state;
    const id = idAt(listed);
    const wasRemoved = id !== null && this.#known.wasRemoved(id);
    if (wasRemoved && !this.#bootstrap.isMember(id)) return true;
    switch (refusal?.code) {
      case REMOVED:
        return true;
      // The address led to an earlier member with this node's id, which had not learned of its removal.
      case "duplicate-id":
        return (this.#own.generation ?? 0) > 0;
      // A member that has reused the id may have another address, so a different id at this address is not an error.
      case "wrong-id":
      case "two-ids-at-one-address":
        return wasRemoved;
      case "wrong-store":
        return wasRemoved && this.#isReusedElsewhere(id, node?.storeId, listed.address);
      default:
        return false;
    }
  }

  /** Whether `id` now belongs to a member with another data directory, at another address. */
  #isReusedElsewhere(id: NodeId, storeId: string | undefined, address: string): boolean {
    const later = this.#known.inLog.get(id);
    return (
      later !== undefined && later.storeId !== storeId && this.#known.asDialled(later.address) !== address
    );
  }
}
