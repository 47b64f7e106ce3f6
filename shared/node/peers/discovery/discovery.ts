import { findNode, hasNode, nodesOf } from "../../../raft/configuration.ts";
import { AUTOMATIC_LEVEL, FIRST_LEVEL } from "../../../raft/level.ts";
import { findMember } from "../../../raft/quorum.ts";
import type { Configuration, Member, NodeId, Slot } from "../../../raft/types.ts";
import type { AutoJoinPlan } from "../../auto-join.ts";
import { hasOpenSlot } from "../admission/checks.ts";
import type { MemberLevels } from "../identity/member-levels.ts";
import type { MembershipOptions, OwnMembership } from "../identity/own-membership.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { FOREIGN_CLUSTER, NOT_A_MEMBER, onlyItselfRefusal, REMOVED } from "../identity/peer-refusals.ts";
import type { SelfIntroduction } from "../identity/self-introduction.ts";
import type { KnownPeers } from "./known-peers.ts";
import type { ListedAddress, PeerList } from "./peer-list.ts";

export interface DiscoveryOptions extends MembershipOptions {
  /** The cluster's id, in case this node becomes the first leader. */
  readonly candidateClusterId: string;
  /** See `Lifecycle.dialsMembers`. Default: true. */
  readonly dialsMembers?: () => boolean;
}

/**
 * Peer discovery: a node starts with a list of addresses, and must identify the node at each. This class decides which
 * addresses to contact, and evaluates the responses. Until the log holds a configuration, the identified nodes form a
 * provisional one. After that the list supplies addresses, and the nodes that may fill open slots.
 */
export class Discovery {
  /** See `PeerDirectory.setPlan`. */
  plan: AutoJoinPlan | null = null;
  readonly #options: DiscoveryOptions;
  readonly #known: KnownPeers;
  readonly #list: PeerList;
  readonly #own: OwnMembership;
  readonly #levels: MemberLevels;
  readonly #self: SelfIntroduction;
  #discoveries = 0;
  /** The store ids whose current incarnation this node has recorded (rollback-detector.ts). */
  readonly #recorded = new Set<string>();
  /** The members that are not in `#recorded`. This node contacts them, although followers otherwise exchange no RPCs. */
  #unrecorded: readonly Member[] = [];

  constructor(
    options: DiscoveryOptions,
    known: KnownPeers,
    own: OwnMembership,
    levels: MemberLevels,
    self: SelfIntroduction,
  ) {
    this.#options = options;
    this.#known = known;
    this.#list = known.list;
    this.#own = own;
    this.#levels = levels;
    this.#self = self;
  }

  /** Returns the addresses whose node must still be identified. Usually empty once every member is known. */
  addressesToAsk(): string[] {
    // This runs in every turn of the loop, so it computes an address only if that address must be contacted.
    const addresses: string[] = [];
    if (this.plan?.action === "wait") return addresses;
    // A Durable Object's name is its address, and its incarnation never changes, so such members need no discovery.
    const trustsLog = this.#options.dialsMembers?.() === false && this.#own.isBoundVoter;
    for (const listed of this.#list.all) {
      if (trustsLog && listed.problem === null && this.isMember(listed.expectedId ?? "")) continue;
      if (listed.isSelf) {
        // Keep probing an address that led to this node itself, because a load balancer there may choose another node the
        // next time.
        if (this.findsOnlyItself()) addresses.push(listed.address);
        continue;
      }
      if (
        listed.found === null ||
        listed.problem !== null ||
        !this.#countsSameSize(listed) ||
        this.#isUnclaimed(listed)
      )
        addresses.push(listed.address);
    }
    for (const slot of this.#known.configuration?.slots ?? []) {
      if (slot.id !== null) continue;
      const address = this.#known.asDialled(slot.address);
      if (this.#list.at(address) === undefined) addresses.push(address);
    }
    // A removed learner gets no more messages. So a learner without a leader contacts its peers to find out why.
    if (this.#own.mustAskAgain || (this.#own.isLearner && this.#options.hasLeader?.() === false))
      for (const { address } of [...this.#known.peers(), ...this.#list.others])
        if (!addresses.includes(address)) addresses.push(address);
    this.#known.moved.addAddressesToAsk(addresses);
    if (this.#own.clusterId === null || trustsLog) return addresses;
    for (const { id } of this.#unrecorded) {
      const address = this.#known.hasSuccessor(id) ? null : this.#known.addressOf(id);
      if (address !== null && !addresses.includes(address)) addresses.push(address);
    }
    return addresses;
  }

  /** Whether this node or the peer at this peer list address still waits to be added to the other's cluster. */
  #isUnclaimed(listed: ListedAddress): boolean {
    if (listed.found === null) return false;
    // If the peer is in a cluster and this node is not, keep contacting the peer until this node is added or rejected.
    if (this.#known.configuration === null) return this.#own.clusterId === null && listed.clusterId !== null;
    return findNode(this.#known.configuration, listed.found.id) === undefined;
  }

  /**
   * Whether the peer expects the same cluster size as this node, or is already in a cluster. A peer that has not checked its
   * own peer list yet is contacted again before it gets a voter slot, because its list may be wrong.
   */
  #countsSameSize({ clusterId, size }: ListedAddress): boolean {
    return clusterId !== null || size === this.#known.clusterSize();
  }

  /** Whether the peer at this address is identified, but has not yet reported the cluster size that this node expects. */
  isSizePendingAt(address: string): boolean {
    // Under auto-join, a node that waits for its peers reports no size, possibly for a long time, so fast retries do not
    // help.
    if (this.#options.autoJoins && this.plan?.action !== "found") return false;
    const listed = this.#list.at(address);
    return (
      listed !== undefined &&
      listed.found !== null &&
      listed.problem === null &&
      !this.#countsSameSize(listed)
    );
  }

  /**
   * The number of peer list addresses whose node has been identified. After each increase, the addresses that did not
   * respond are tried again. Two addresses may lead to one node that has just started, which would otherwise count as two
   * nodes.
   */
  get discoveries(): number {
    return this.#discoveries;
  }

  /** Whether the peer list is still unusable because some address has not been tried. Such an address is contacted at once. */
  get isDiscovering(): boolean {
    return this.#needsBootstrap() && !this.#list.isAllTried && this.outside === null;
  }

  /**
   * The rejection that this node got if it is in no cluster and its peers' cluster has no unclaimed voter slot. Otherwise
   * null.
   */
  get outside(): PeerRefusal | null {
    if (!this.#needsBootstrap()) return null;
    return this.#list.all.find(hasNoSlot)?.problem ?? null;
  }

  /** Whether this node or the peer at `address` has no voter slot in the other's cluster. If so, the address is not retried. */
  hasNoSlotAt(address: string): boolean {
    return this.outside !== null || hasNoSlot(this.#list.at(address));
  }

  /** See `MovedPeers.beginProbe`. */
  beginProbe(address: string): () => void {
    return this.#known.moved.beginProbe(address);
  }

  /** Records that no node responded at `address`. `asked` is the value of `discoveries` when the RPC began. */
  recordNoAnswer(address: string, asked = this.#discoveries): void {
    const listed = this.#list.at(address);
    if (listed && (asked === this.#discoveries || !this.#needsBootstrap())) listed.tried = true;
  }

  /** Records that a peer was identified at a listed address for the first time. */
  recordDiscovery(): void {
    if (!this.#needsBootstrap()) return;
    this.#discoveries++;
    this.#list.resetUnanswered();
  }

  /** Whether this node has neither a cluster id nor a configuration in its log. */
  #needsBootstrap(): boolean {
    return this.#own.clusterId === null && this.#known.configuration === null;
  }

  /** Records that the node at `address` rejected this node. `clusterId` is that node's cluster, if known. */
  recordRefusedBy(address: string, refusal: PeerRefusal, clusterId?: string | null): void {
    const listed = this.#list.at(address);
    if (!listed) return;
    listed.tried = true;
    listed.problem = refusal;
    listed.clusterId = clusterId ?? listed.clusterId;
  }

  /** Sets whether this node has recorded the current incarnation of the data directory `storeId`. */
  setIncarnationKnown(storeId: string, isKnown: boolean): void {
    if (isKnown === this.#recorded.has(storeId)) return;
    if (isKnown) this.#recorded.add(storeId);
    else this.#recorded.delete(storeId);
    this.findUnrecorded();
  }

  /** Recomputes which members' incarnations are still unknown. Must be called after each change of the configuration. */
  findUnrecorded(): void {
    const { configuration } = this.#known;
    // Ignore a configuration from before this node joined, because its addresses may be long out of use.
    const members = configuration && hasNode(configuration, this.#options) ? nodesOf(configuration) : [];
    this.#unrecorded = members.filter(
      ({ id, storeId }) => id !== this.#options.id && !this.#recorded.has(storeId),
    );
  }

  /**
   * Checks whether a joining node was pointed at the wrong cluster. Returns the first responding address if all responding
   * nodes belong to another cluster than this node's data, null if not, and undefined until all addresses have been tried.
   */
  foreignCluster(): string | null | undefined {
    if (!this.#list.isAllTried) return undefined;
    const answered = this.#list.others.filter(({ isHint, found, problem }) => !isHint && (found ?? problem));
    return answered.every(({ problem }) => problem?.code === FOREIGN_CLUSTER)
      ? (answered[0]?.address ?? null)
      : null;
  }

  /** Returns the configuration to use while the log has none, or null if this node must not take part in an election yet. */
  provisional(): Configuration | null {
    const { id, storeId, candidateClusterId } = this.#options;
    if (this.#own.clusterId !== null || !this.#list.isAllTried || this.#list.hasDuplicate) return null;
    if (this.#options.neverFounds) return null;
    const others = this.#list.others;
    if (this.findsOnlyItself()) return null;
    // If a node in the peer list is already in a cluster, this node must join that cluster instead of bootstrapping another.
    if (others.some(({ clusterId }) => clusterId !== null)) return null;
    const self: Member = { id, storeId, address: this.#known.asDialled(this.#self.peerAddress) };
    const slots = others.map((listed): Slot => {
      const { address, found, problem } = listed;
      return found && problem === null && this.#countsSameSize(listed)
        ? { ...found, address }
        : { id: null, address };
    });
    if (this.#options.autoJoins && (this.plan?.action !== "found" || slots.some((slot) => slot.id === null)))
      return null;
    const level = Math.min(
      AUTOMATIC_LEVEL,
      ...[self, ...slots].map((one) => (one.id === null ? FIRST_LEVEL : this.#levels.of(one.id))),
    );
    return { clusterId: candidateClusterId, slots: [self, ...slots], ...(level > FIRST_LEVEL && { level }) };
  }

  /** Returns the first identified non-member in the peer list that can take an unclaimed voter slot, or null. */
  claimant(): Member | null {
    const { configuration } = this.#known;
    if (configuration === null || !hasOpenSlot(configuration)) return null;
    for (const listed of this.#list.others) {
      const { address, found, problem } = listed;
      if (!this.#countsSameSize(listed) || !found || problem !== null || findMember(configuration, found.id))
        continue;
      // Skip a node at an existing member's address. It replaces that member, and is not the initial member for which the
      // voter slot is reserved.
      if (configuration.slots.some((slot) => slot.id !== null && slot.address === address)) continue;
      return { ...found, address };
    }
    return null;
  }

  /** Whether `id` is in the log's configuration or, while the log has none, in the provisional configuration. */
  isMember(id: NodeId): boolean {
    const configuration = this.#known.configuration ?? this.provisional();
    return configuration !== null && findNode(configuration, id) !== undefined;
  }

  /** Returns one line on why discovery keeps this node or one of its peers out of the cluster, or null. */
  problem(): string | null {
    if (this.plan?.action === "wait") return this.plan.reason;
    const [first] = this.#list.all;
    if (first && this.findsOnlyItself()) return onlyItselfRefusal(this.#options.id, first.address).message;
    // If this node is a member, it does not report peer list entries for which the cluster has no voter slot, because they
    // are harmless.
    const problems = this.#list.all.flatMap((one) =>
      one.problem === null || this.#isOutdated(one) ? [] : one.problem,
    );
    return (
      (this.outside ?? problems.find(({ code }) => code !== NOT_A_MEMBER))?.message ??
      this.plan?.reason ??
      null
    );
  }

  /** Whether the problem at this address no longer matters: the address served only for joining, or its node was removed. */
  #isOutdated({ address, expectedId, found, problem, isHint }: ListedAddress): boolean {
    if (!this.#own.isCommittedMember) return false;
    if (isHint || problem?.code === REMOVED) return true;
    // The address led to an earlier member with this node's id, which had not learned of its removal.
    if (this.#own.generation && problem?.code === "duplicate-id") return true;
    const id = found?.id ?? expectedId;
    if (id === null || !this.#known.wasRemoved(id)) return false;
    // If the id now belongs to a new member at a different address, the rejection concerned the removed member and no longer
    // matters.
    const later = this.#known.configuration && findNode(this.#known.configuration, id);
    const isElsewhere =
      later && later.storeId !== found?.storeId && this.#known.asDialled(later.address) !== address;
    if (problem?.code === "wrong-store" && isElsewhere) return true;
    // A member that has reused the id may have another address, so a different id at this address is not an error.
    return !this.isMember(id) || problem?.code === "wrong-id" || problem?.code === "two-ids-at-one-address";
  }

  /**
   * Whether this node itself answers at all of its peers' addresses, for example behind a load balancer. If it bootstrapped
   * a cluster, each of the others would found one as well.
   */
  findsOnlyItself(): boolean {
    return this.#needsBootstrap() && this.#list.namesOnlySelf;
  }
}

/**
 * Whether contacting this address showed that one of the two nodes has no voter slot in the other's cluster. Addresses from
 * leader hints are ignored, because another cluster may have taken over a dead member's address.
 */
function hasNoSlot(listed: ListedAddress | undefined): boolean {
  return listed?.problem?.code === NOT_A_MEMBER && !listed.isHint;
}
