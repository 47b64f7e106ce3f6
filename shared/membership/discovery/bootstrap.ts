import { AUTOMATIC_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import { findNode } from "../../raft/configuration.ts";
import { findMember } from "../../raft/quorum.ts";
import type { Configuration, Member, NodeId, Slot } from "../../raft/types.ts";
import { hasOpenSlot } from "../admission/checks.ts";
import type { AutoJoinPlan } from "../auto-join.ts";
import type { MembershipOptions, OwnMembership } from "../identity/own-membership.ts";
import type { SelfIntroduction } from "../identity/self-introduction.ts";
import type { KnownPeers } from "./known-peers.ts";
import type { ListedAddress, PeerList } from "./peer-list.ts";

export interface BootstrapOptions extends MembershipOptions {
  /** The cluster's id, in case this node becomes the first leader. */
  readonly candidateClusterId: string;
  /** See `NodeOptions`. */
  readonly keepsFirstClusterVersion?: (() => boolean) | undefined;
}

/**
 * Chooses a cluster's first members from the peer list. Until the log holds a configuration, the identified nodes form a
 * provisional one. After that, the list supplies the nodes that may fill its open slots.
 */
export class Bootstrap {
  /** See `PeerDirectory.setPlan`. */
  plan: AutoJoinPlan | null = null;
  readonly #options: BootstrapOptions;
  readonly #known: KnownPeers;
  readonly #list: PeerList;
  readonly #own: OwnMembership;
  readonly #self: SelfIntroduction;

  constructor(options: BootstrapOptions, known: KnownPeers, own: OwnMembership, self: SelfIntroduction) {
    this.#options = options;
    this.#known = known;
    this.#list = known.list;
    this.#own = own;
    this.#self = self;
  }

  /** Whether this node has neither a cluster id nor a configuration in its log. */
  get isNeeded(): boolean {
    return this.#own.clusterId === null && this.#known.configuration === null;
  }

  /** Returns the configuration to use while the log has none, or null if this node must not take part in an election yet. */
  provisional(): Configuration | null {
    const { id, storeId, candidateClusterId, start } = this.#options;
    const { others, isAllTried, hasDuplicate } = this.#list.summary;
    if (this.#own.clusterId !== null || !isAllTried || hasDuplicate) return null;
    if (start?.type === "join" || this.findsOnlyItself()) return null;
    // If a node in the peer list is already in a cluster, this node must join that cluster instead of bootstrapping another.
    if (others.some(({ clusterId }) => clusterId !== null)) return null;
    const self: Member = { id, storeId, address: this.#known.asDialled(this.#self.peerAddress) };
    const slots = others.map(
      (listed): Slot => this.#candidateAt(listed) ?? { id: null, address: listed.address },
    );
    if (start?.type === "auto-join") {
      // Auto-join bootstraps only on its surveyor's decision, and only with every listed node.
      const isComplete = slots.every((slot) => slot.id !== null);
      if (this.plan?.action !== "found" || !isComplete) return null;
    }
    const clusterVersion = !this.#options.keepsFirstClusterVersion?.() && {
      level: AUTOMATIC_CLUSTER_VERSION,
    };
    return { clusterId: candidateClusterId, slots: [self, ...slots], ...clusterVersion };
  }

  /** Returns the first identified non-member in the peer list that can take an unclaimed voter slot, or null. */
  claimant(): Member | null {
    const { configuration } = this.#known;
    if (configuration === null || !hasOpenSlot(configuration)) return null;
    for (const listed of this.#list.summary.others) {
      const candidate = this.#candidateAt(listed);
      if (candidate === null || findMember(configuration, candidate.id)) continue;
      // Skip a node at an existing member's address. It replaces that member, and is not the initial member for which the
      // voter slot is reserved.
      if (configuration.slots.some((slot) => slot.id !== null && slot.address === listed.address)) continue;
      return candidate;
    }
    return null;
  }

  /** The node at this address, if it may have a voter slot. */
  #candidateAt(listed: ListedAddress): Member | null {
    const { state, address } = listed;
    return state.type === "identified" && this.countsSameSize(listed) ? { ...state.node, address } : null;
  }

  /** Whether `id` is in the log's configuration or, while the log has none, in the provisional configuration. */
  isMember(id: NodeId): boolean {
    if (this.#known.configuration !== null) return this.#known.inLog.has(id);
    const provisional = this.provisional();
    return provisional !== null && findNode(provisional, id) !== undefined;
  }

  /**
   * Whether the peer expects the same cluster size as this node, or is already in a cluster. A peer that has not checked its
   * own peer list yet is contacted again before it gets a voter slot, because its list may be wrong.
   */
  countsSameSize({ clusterId, size }: ListedAddress): boolean {
    return clusterId !== null || size === this.#known.clusterSize();
  }

  /**
   * Whether this node itself answers at all of its peers' addresses, for example behind a load balancer. If it bootstrapped
   * a cluster, each of the others would found one as well.
   */
  findsOnlyItself(): boolean {
    return this.isNeeded && this.#list.summary.namesOnlySelf;
  }
}
