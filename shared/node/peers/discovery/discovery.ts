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
 * A node starts with a list of addresses, and asks which node answers at each. This class says which addresses to ask, and
 * what follows from the answers. Until the log holds a configuration, the identified nodes form a provisional one. After
 * that the list supplies addresses and the claimants of open slots.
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
  /** The members that are not in `#recorded`. This node calls them, although followers do not call each other otherwise. */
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

  /** Addresses to ask which node is there. Rarely any, once every member is known. */
  addressesToAsk(): string[] {
    // Called in every turn: no address is computed while there is none to ask.
    const addresses: string[] = [];
    if (this.plan?.action === "wait") return addresses;
    // An object's name is its address, and its incarnation never changes, so there is nothing to ask a member.
    const trustsLog = this.#options.dialsMembers?.() === false && this.#own.isBoundVoter;
    for (const listed of this.#list.all) {
      if (trustsLog && listed.problem === null && this.isMember(listed.expectedId ?? "")) continue;
      if (listed.isSelf) {
        // A load balancer may be behind the address, and lead to another node the next time.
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
    // A removed learner gets no more messages, so it asks why.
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

  /** Whether one of the two nodes still waits to be added to the other's cluster. */
  #isUnclaimed(listed: ListedAddress): boolean {
    if (listed.found === null) return false;
    // This node is in no cluster, and the other is in one. It keeps asking until it is added or refused.
    if (this.#known.configuration === null) return this.#own.clusterId === null && listed.clusterId !== null;
    return findNode(this.#known.configuration, listed.found.id) === undefined;
  }

  /**
   * Whether the node found there counts as many nodes as this one, or is already in a cluster. A node that has not
   * checked its own peer list yet is asked again before it gets a slot, because its list may be wrong.
   */
  #countsSameSize({ clusterId, size }: ListedAddress): boolean {
    return clusterId !== null || size === this.#known.clusterSize();
  }

  /** Whether the node at this listed address is identified, but has not yet reported the same cluster size. */
  isSizePendingAt(address: string): boolean {
    // A waiting node reports no size, and may wait for a long time.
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
   * The number of listed addresses identified so far. Two addresses may lead to one node that has just started. So after
   * each new peer, the unanswered addresses are asked again. Otherwise that node would count as two.
   */
  get discoveries(): number {
    return this.#discoveries;
  }

  /** Whether an address must be asked at once, because the peer list cannot be used before that. */
  get isDiscovering(): boolean {
    return this.#isUnfounded() && !this.#list.isAllTried && this.outside === null;
  }

  /** Why this node takes no part: it is in no cluster, and the one that it found has no open slot. */
  get outside(): PeerRefusal | null {
    if (!this.#isUnfounded()) return null;
    return this.#list.all.find(hasNoSlot)?.problem ?? null;
  }

  /** Whether this node or the one at `address` has no slot in the other's cluster. Then the address is not asked again. */
  hasNoSlotAt(address: string): boolean {
    return this.outside !== null || hasNoSlot(this.#list.at(address));
  }

  /** No node answered at `address`. `asked`: the value of `discoveries` when the call began. */
  recordNoAnswer(address: string, asked = this.#discoveries): void {
    const listed = this.#list.at(address);
    if (listed && (asked === this.#discoveries || !this.#isUnfounded())) listed.tried = true;
  }

  /** A peer was identified at a listed address for the first time. */
  recordDiscovery(): void {
    if (!this.#isUnfounded()) return;
    this.#discoveries++;
    this.#list.resetUnanswered();
  }

  /** This node is not bound, and its log has no configuration. */
  #isUnfounded(): boolean {
    return this.#own.clusterId === null && this.#known.configuration === null;
  }

  /** The node at `address` refused this one. `clusterId`: its cluster, where it is known to be in one. */
  recordRefusedBy(address: string, refusal: PeerRefusal, clusterId?: string | null): void {
    const listed = this.#list.at(address);
    if (!listed) return;
    listed.tried = true;
    listed.problem = refusal;
    listed.clusterId = clusterId ?? listed.clusterId;
  }

  /** `isKnown`: whether this node has recorded the current incarnation of this data directory. */
  setIncarnationKnown(storeId: string, isKnown: boolean): void {
    if (isKnown === this.#recorded.has(storeId)) return;
    if (isKnown) this.#recorded.add(storeId);
    else this.#recorded.delete(storeId);
    this.findUnrecorded();
  }

  /** Call it when the configuration has changed. */
  findUnrecorded(): void {
    const { configuration } = this.#known;
    // A configuration from before this node joined may have addresses that are long out of use.
    const members = configuration && hasNode(configuration, this.#options) ? nodesOf(configuration) : [];
    this.#unrecorded = members.filter(
      ({ id, storeId }) => id !== this.#options.id && !this.#recorded.has(storeId),
    );
  }

  /**
   * For a node that was started to join: the first listed address, if all nodes that answer belong to another cluster
   * than its data. undefined: not all addresses have been asked yet.
   */
  foreignCluster(): string | null | undefined {
    if (!this.#list.isAllTried) return undefined;
    const answered = this.#list.others.filter(({ isHint, found, problem }) => !isHint && (found ?? problem));
    return answered.every(({ problem }) => problem?.code === FOREIGN_CLUSTER)
      ? (answered[0]?.address ?? null)
      : null;
  }

  /** The provisional configuration while the log has none. null: take no part yet. */
  provisional(): Configuration | null {
    const { id, storeId, candidateClusterId } = this.#options;
    if (this.#own.clusterId !== null || !this.#list.isAllTried || this.#list.hasDuplicate) return null;
    if (this.#options.neverFounds) return null;
    const others = this.#list.others;
    if (this.findsOnlyItself()) return null;
    // A listed node that is in a cluster proves that there is one: this node is to join it, not to found another.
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

  /** The first listed node that is identified and is not a member yet, while there is an open slot for it. */
  claimant(): Member | null {
    const { configuration } = this.#known;
    if (configuration === null || !hasOpenSlot(configuration)) return null;
    for (const listed of this.#list.others) {
      const { address, found, problem } = listed;
      if (!this.#countsSameSize(listed) || !found || problem !== null || findMember(configuration, found.id))
        continue;
      // A node at a member's address has replaced that member. It is not the founder that the slot is open for.
      if (configuration.slots.some((slot) => slot.id !== null && slot.address === address)) continue;
      return { ...found, address };
    }
    return null;
  }

  /** Whether the log's configuration has this id, or the provisional one while the log has none. */
  isMember(id: NodeId): boolean {
    const configuration = this.#known.configuration ?? this.provisional();
    return configuration !== null && findNode(configuration, id) !== undefined;
  }

  /** Why this node does not take part, or takes part without a peer, in one line. */
  problem(): string | null {
    if (this.plan?.action === "wait") return this.plan.reason;
    const [first] = this.#list.all;
    if (first && this.findsOnlyItself()) return onlyItselfRefusal(this.#options.id, first.address).message;
    // At a member, a listed address beyond the cluster's size is harmless.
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
    // An earlier member with this node's id was there, and had not heard of its removal.
    if (this.#own.generation && problem?.code === "duplicate-id") return true;
    const id = found?.id ?? expectedId;
    if (id === null || !this.#known.wasRemoved(id)) return false;
    // The earlier member with that id was refused here, and the later one is neither stored nor was found here.
    const later = this.#known.configuration && findNode(this.#known.configuration, id);
    const isElsewhere =
      later && later.storeId !== found?.storeId && this.#known.asDialled(later.address) !== address;
    if (problem?.code === "wrong-store" && isElsewhere) return true;
    // A later member with that id may be elsewhere.
    return !this.isMember(id) || problem?.code === "wrong-id" || problem?.code === "two-ids-at-one-address";
  }

  /**
   * Whether this node itself answers at all of its peers' addresses, for example behind a load balancer. If it founded
   * a cluster, each of the others would found one as well.
   */
  findsOnlyItself(): boolean {
    return this.#isUnfounded() && this.#list.namesOnlySelf;
  }
}

/**
 * Whether this node and the one at a listed address have no slot in each other's cluster. A hinted address proves
 * nothing: another cluster may have got the address of a dead member.
 */
function hasNoSlot(listed: ListedAddress | undefined): boolean {
  return listed?.problem?.code === NOT_A_MEMBER && !listed.isHint;
}
