import { findNode } from "../../../raft/configuration.ts";
import { AUTOMATIC_LEVEL, FIRST_LEVEL } from "../../../raft/level.ts";
import type { Configuration, Member, NodeId, Slot } from "../../../raft/types.ts";
import type { Introduction, NodeMessage } from "../../wire/messages.ts";
import { MemberLevels } from "../identity/member-levels.ts";
import type { MembershipOptions } from "../identity/own-membership.ts";
import { OwnMembership } from "../identity/own-membership.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import {
  FOREIGN_CLUSTER,
  introductionRefusal,
  onlyItselfRefusal,
  REMOVED,
  removedRefusal,
  sizeRefusal,
  wrongListRefusal,
} from "../identity/peer-refusals.ts";
import type { SelfOptions } from "../identity/self-introduction.ts";
import { SelfIntroduction } from "../identity/self-introduction.ts";
import type { KnownPeersOptions } from "./known-peers.ts";
import { KnownPeers } from "./known-peers.ts";
import { claimantAmong, hasNoSlot, NOT_A_MEMBER, slotRefusal } from "./open-slots.ts";
import type { ListedAddress } from "./peer-list.ts";

/**
 * Discovers peers, and admits or refuses them. A node starts with a list of addresses, and asks which node answers at
 * each. Until the log holds a configuration, the discovered nodes form a provisional one. After that the list supplies
 * addresses, never membership.
 *
 * Votes and acknowledgements count by member. A member is an id together with the one data directory that may use it.
 * Any other caller is refused, with a one-line reason.
 */

export interface DirectoryOptions extends SelfOptions, KnownPeersOptions, MembershipOptions {
  /** The cluster's id, in case this node becomes the first leader. */
  readonly candidateClusterId: string;
  /** The cluster that an earlier incarnation was bound to; null if none. */
  readonly clusterId: string | null;
  /** See hibernation.ts. */
  readonly hibernates?: () => boolean;
}

export class PeerDirectory extends KnownPeers {
  readonly #options: DirectoryOptions;
  readonly #self: SelfIntroduction;
  #clusterId: string | null;
  #discoveries = 0;
  /** Each member's last known incarnation. The first release does not name its incarnations. */
  readonly incarnations = new Map<NodeId, string | undefined>();
  readonly levels: MemberLevels;
  /** Members whose last report was that their disk is full. */
  readonly full = new Set<NodeId>();
  /** The data directories of removed nodes, as far as that is committed. */
  #removed = new Set<string>();
  readonly own: OwnMembership;
  /** Where a member has called this node last. */
  calledAt: string | null = null;

  constructor(options: DirectoryOptions) {
    super(options);
    this.#options = options;
    this.#self = new SelfIntroduction(options);
    this.levels = new MemberLevels(options);
    this.own = new OwnMembership(options);
    this.#clusterId = options.clusterId;
  }

  /** The cluster this node is bound to; null before. */
  get clusterId(): string | null {
    return this.#clusterId;
  }

  /** Whether this node is bound to a cluster in which it votes. */
  get isBoundVoter(): boolean {
    return this.#clusterId !== null && this.own.isTakenIn && !this.isLearner();
  }

  get advertisedAddress(): string {
    return this.asCalled(this.#self.advertisedAddress);
  }

  get memberAddress(): string {
    return this.asCalled(this.#self.memberAddress);
  }

  /** See `SelfIntroduction`. */
  get likelyAddress(): string {
    return this.asCalled(this.#self.likelyAddress);
  }

  override setConfiguration(configuration: Configuration | null): void {
    super.setConfiguration(configuration);
    this.levels.setConfiguration(configuration);
    this.own.setConfiguration(configuration);
  }

  /** A configuration is committed. From now on the nodes that it removed are notified of their removal. */
  setCommitted(configuration: Configuration): void {
    this.#removed = new Set(configuration.removed?.map(({ storeId }) => storeId));
    this.own.setCommitted(configuration);
  }

  /** The entry that carries the id is committed: from now on this node belongs to that cluster. */
  bind(clusterId: string): void {
    this.#clusterId = clusterId;
  }

  /** The same object as long as nothing of it changes. */
  introduction(): Introduction {
    const clusterId = this.#clusterId;
    return this.#self.make(
      this.levels.inForce,
      clusterId,
      clusterId === null ? this.#knownSize() : undefined,
      clusterId === null || this.own.mustAskAgain || this.own.isReturning,
      this.own.generation ?? 0,
    );
  }

  /** Addresses to ask which node is there. Rarely any, once every member is known. */
  addressesToAsk(): string[] {
    // Called twice in every turn: no address is worked out while there is none to ask.
    const addresses: string[] = [];
    // An object's name is its address, and its incarnation never changes, so there is nothing to ask a member.
    const trustsLog = this.#options.hibernates?.() === true && this.isBoundVoter;
    for (const listed of this.list.all) {
      if (trustsLog && listed.problem === null && this.isMember(listed.expectedId ?? "")) continue;
      if (listed.isSelf) {
        // A load balancer may be behind the address, and lead to another node the next time.
        if (this.#findsOnlyItself()) addresses.push(listed.address);
        continue;
      }
      if (
        listed.found === null ||
        listed.problem !== null ||
        !this.#agrees(listed) ||
        this.#isUnclaimed(listed)
      )
        addresses.push(listed.address);
    }
    for (const slot of this.configuration?.slots ?? []) {
      if (slot.id !== null) continue;
      const address = this.asCalled(slot.address);
      if (this.list.at(address) === undefined) addresses.push(address);
    }
    // A removed learner gets no more messages, so it asks why.
    if (this.own.mustAskAgain || (this.isLearner() && this.#options.hasLeader?.() === false))
      for (const { address } of [...this.peers(), ...this.list.others])
        if (!addresses.includes(address)) addresses.push(address);
    this.moved.addAddressesToAsk(addresses);
    if (this.#clusterId !== null && !trustsLog) this.addUnrecordedAddresses(addresses);
    return addresses;
  }

  #isUnclaimed(listed: ListedAddress): boolean {
    if (listed.found === null) return false;
    // This node is in no cluster, and the other is in one. It keeps asking until it is added or refused.
    if (this.configuration === null) return this.#clusterId === null && listed.clusterId !== null;
    return findNode(this.configuration, listed.found.id) === undefined;
  }

  /**
   * Whether the node found there counts as many nodes as this one, or is already in a cluster. A node that has not
   * checked its own peer list yet is asked again before it gets a slot, because its list may be wrong.
   */
  #agrees({ clusterId, size }: ListedAddress): boolean {
    return clusterId !== null || size === this.clusterSize();
  }

  /** The node at this listed address will soon know more about its own list. */
  isUnsettled(address: string): boolean {
    const listed = this.list.at(address);
    return listed !== undefined && listed.found !== null && listed.problem === null && !this.#agrees(listed);
  }

  /**
   * The number of listed addresses identified so far. A node starts at all of its addresses at once, so each discovery
   * invalidates earlier silences. Otherwise one node under two addresses would count as two until the second is asked.
   */
  get discoveries(): number {
    return this.#discoveries;
  }

  /** Whether an address must be asked at once, because the peer list cannot be used before that. */
  get isDiscovering(): boolean {
    return this.#isUnfounded() && !this.list.isKnown && this.outside === null;
  }

  /** Why this node takes no part: it is in no cluster, and the one that it found has no open slot. */
  get outside(): PeerRefusal | null {
    if (!this.#isUnfounded()) return null;
    return this.list.all.find(hasNoSlot)?.problem ?? null;
  }

  /** No need to ask again at `address`: one of the two nodes has no slot in the other's cluster. */
  isSettled(address: string): boolean {
    return this.outside !== null || hasNoSlot(this.list.at(address));
  }

  /** No node answered at `address`. `asked`: `discoveries` when it was asked. */
  recordSilence(address: string, asked = this.#discoveries): void {
    const listed = this.list.at(address);
    if (listed && (asked === this.#discoveries || !this.#isUnfounded())) listed.tried = true;
  }

  #recordDiscovery(): void {
    if (!this.#isUnfounded()) return;
    this.#discoveries++;
    this.list.forgetSilence();
  }

  /** This node is in no cluster: the nodes that it finds found one together. */
  #isUnfounded(): boolean {
    return this.#clusterId === null && this.configuration === null;
  }

  /** The node at `address` refused this one. `clusterId`: its cluster, where it is known to be in one. */
  recordRefusedBy(address: string, refusal: PeerRefusal, clusterId?: string | null): void {
    const listed = this.list.at(address);
    if (!listed) return;
    listed.tried = true;
    listed.problem = refusal;
    listed.clusterId = clusterId ?? listed.clusterId;
  }

  /**
   * A node answered at `address`. Returns why that cannot be right, or null; `claimant` then names a member that may
   * claim an open slot.
   */
  recordAnswer(address: string, other: Introduction): PeerRefusal | null {
    this.notice(other);
    if (this.knows(other) && this.moved.recordAnswer(address, other)) return this.refusalOf(other, address);
    const listed = this.list.at(address);
    if (listed) listed.tried = true;
    const { id, storeId } = this.#options;
    const isSelf = other.id === id && other.storeId === storeId;
    if (listed) {
      listed.isSelf = isSelf;
      if (isSelf) return this.#findsOnlyItself() ? onlyItselfRefusal(id, address) : null;
    }
    if (this.isReturning(other)) return this.refusalOf(other, address);
    if (this.#options.neverFounds && listed?.expectedId === null && (listed.found ?? other).id !== other.id)
      listed.isShared = true;
    const refusal =
      (this.isAtHome(other, address) ? null : this.list.refusalOf(address, other)) ??
      this.refusalOf(other, address) ??
      this.slotRefusalOf(other, address);
    if (listed) {
      listed.isTwin = refusal?.code === "one-node-at-two-addresses";
      listed.problem = refusal;
      if (refusal === null) {
        const isNew = listed.found === null;
        listed.found = { id: other.id, storeId: other.storeId };
        if (isNew) this.#recordDiscovery();
      }
      listed.size = other.size;
      listed.clusterId = other.clusterId;
    }
    if (refusal === null) {
      this.adopt(other);
      this.#self.recordFound(other.id);
    }
    return refusal;
  }

  /** Call it with every introduction, before the introduction is checked. `from`: the IP address of a caller. */
  notice(other: Introduction, from?: string): void {
    if (other.clusterId !== null && (this.#clusterId ?? other.clusterId) === other.clusterId)
      this.noticeSuccessor(other, from);
  }

  /**
   * Why this node refuses the introduced one; null if it does not. `address`: where that node was found; null for a
   * caller.
   */
  refusalOf(other: Introduction, address: string | null): PeerRefusal | null {
    const { id, storeId } = this.#options;
    const self = { id, storeId, clusterId: this.#clusterId, level: this.levels.inForce };
    if (address === null && this.#countsTooMany()) return wrongListRefusal(id);
    if (this.#removed.has(other.storeId)) return removedRefusal(other.id);
    // A node that reuses an id is not refused as a duplicate. Its messages are ignored until it is a member.
    const sharesId = this.isReturning(other) || (other.id === id && this.own.isReturning);
    const refusal = introductionRefusal(self, other, address, this.storeIdOf(other.id), sharesId);
    // The length of its peer list matters only for a node that may get a slot.
    const joins = other.joins !== undefined && this.#clusterId !== null;
    if (refusal !== null || joins || this.slotRefusalOf(other, address) !== null) return refusal;
    if (this.#clusterId !== null && this.hasTakenIn(other)) return null;
    return sizeRefusal(this.#knownSize(), other, address);
  }

  /** The refusal if one of the two nodes is in a cluster without open slots, and the other seeks a cluster. */
  slotRefusalOf(other: Introduction, address: string | null): PeerRefusal | null {
    const self = { id: this.#options.id, clusterId: this.#clusterId, configuration: this.configuration };
    return slotRefusal(self, other, address);
  }

  /** How many nodes this one counts; undefined while it does not know. */
  #knownSize(): number | undefined {
    // Once members come and go, the lists that nodes were started with have other lengths.
    if (this.#options.neverFounds || this.hasChanged()) return undefined;
    return this.configuration?.slots.length ?? (this.list.isKnown ? this.list.size : undefined);
  }

  /**
   * Records what a peer reports, and adopts its cluster id if this node's log names the same cluster. A bound peer that
   * holds the same entry as this node proves that entry committed.
   */
  adopt(other: Introduction): void {
    if (this.knows(other)) {
      this.incarnations.set(other.id, other.run);
      if (other.diskFull) this.full.add(other.id);
      else this.full.delete(other.id);
      this.levels.record(other);
    }
    if (this.#clusterId !== null || other.clusterId === null) return;
    if (this.configuration?.clusterId === other.clusterId) this.#clusterId = other.clusterId;
  }

  /**
   * A node has called this one at `dialled`, the address in its peer list. An unknown caller's address counts only once
   * that caller is identified.
   */
  recordCall(other: Introduction, dialled: string, from?: string): void {
    const isOurs = this.#clusterId !== null && other.clusterId === this.#clusterId;
    // Either of the two may be a member that is not bound yet.
    const isUnbound =
      this.#clusterId === null
        ? other.clusterId !== null || this.hasTakenIn(other)
        : other.joins && this.hasTakenIn(other);
    if ((isOurs || isUnbound) && this.knows(other)) this.moved.recordCall(other, from);
    else if (isOurs) this.recordNewcomer(other, from);
    if (isOurs) this.calledAt = dialled;
    const listed = this.list.all.find(
      ({ found }) => found?.id === other.id && found.storeId === other.storeId,
    );
    if (listed) {
      listed.size = other.size;
      listed.clusterId = other.clusterId;
    }
    this.#self.recordDialled(other.id, dialled, () => this.hears(other) && this.knows(other));
  }

  /**
   * For a node that was started to join: the first listed address, if all nodes that answer belong to another cluster
   * than its data. undefined: not all addresses have been asked yet.
   */
  foreignCluster(): string | null | undefined {
    if (!this.list.isKnown) return undefined;
    const answered = this.list.others.filter(({ isHint, found, problem }) => !isHint && (found ?? problem));
    return answered.every(({ problem }) => problem?.code === FOREIGN_CLUSTER)
      ? (answered[0]?.address ?? null)
      : null;
  }

  /** Records the reported address of the leader of the cluster that this node asks to join. */
  recordLeaderAt(address: string): void {
    if (this.#clusterId === null || this.own.mustAskAgain) this.list.add(this.asCalled(address));
  }

  /** Whether this node accepts messages from the introduced one, which has passed `refusalOf`. */
  hears(other: Introduction): boolean {
    // A bound node hears only its own cluster. An unbound caller learns the cluster's id from the answer first.
    if (this.#clusterId !== null) return other.clusterId === this.#clusterId;
    // An unbound node accepts messages from nodes that it has found itself, at a listed address or in its log's
    // configuration. It checks its whole peer list first. Otherwise it could join before it sees that the list is
    // wrong.
    return this.list.isKnown && this.knows(other);
  }

  /** A member that has no entry yet, and so no cluster, may ask for a snapshot all the same. */
  hearsRequestOf(other: Introduction, messages: readonly NodeMessage[]): boolean {
    return this.knows(other) && messages.every(({ type }) => type === "SnapshotRequest");
  }

  /**
   * Whether the message may be passed to the core. A response counts only from the member that the log has. A bound
   * node's cluster has one first entry, so a leader with another first entry is not its leader.
   */
  admits(message: NodeMessage): boolean {
    if (message.type === "RequestVoteResponse" || message.type === "AppendEntriesResponse")
      return !this.hasSuccessor(message.from);
    if (message.type !== "AppendEntries" || this.#clusterId === null) return true;
    return message.logClusterId === undefined || message.logClusterId === this.#clusterId;
  }

  /** The provisional configuration while the log has none. null: take no part yet. */
  provisional(): Configuration | null {
    const { id, storeId, candidateClusterId } = this.#options;
    if (this.#clusterId !== null || !this.list.isKnown || this.#countsTooMany()) return null;
    if (this.#options.neverFounds) return null;
    const others = this.list.others;
    if (this.#findsOnlyItself()) return null;
    // A listed node that is in a cluster proves that there is one: this node is to join it, not to found another.
    if (others.some(({ clusterId }) => clusterId !== null)) return null;
    const self: Member = { id, storeId, address: this.asCalled(this.#self.peerAddress) };
    const slots = others.map((listed): Slot => {
      const { address, found, problem } = listed;
      return found && problem === null && this.#agrees(listed)
        ? { ...found, address }
        : { id: null, address };
    });
    const level = Math.min(
      AUTOMATIC_LEVEL,
      ...[self, ...slots].map((one) => (one.id === null ? FIRST_LEVEL : this.levels.of(one.id))),
    );
    return { clusterId: candidateClusterId, slots: [self, ...slots], ...(level > FIRST_LEVEL && { level }) };
  }

  /** A listed node that has been heard and is not a member yet, while there is a slot for it. */
  claimant(): Member | null {
    if (this.configuration === null || !this.hasOpenSlot()) return null;
    const agreeing = this.list.others.filter((listed) => this.#agrees(listed));
    return claimantAmong(agreeing, this.configuration);
  }

  isMember(id: NodeId): boolean {
    const configuration = this.configuration ?? this.provisional();
    return configuration !== null && findNode(configuration, id) !== undefined;
  }

  /** Why this node does not take part, or takes part without a peer, in one line. */
  problem(): string | null {
    const [first] = this.list.all;
    if (first && this.#findsOnlyItself()) return onlyItselfRefusal(this.#options.id, first.address).message;
    // At a member, a listed address beyond the cluster's size is harmless.
    const problems = this.list.all.flatMap((one) =>
      one.problem === null || this.#isOutdated(one) ? [] : one.problem,
    );
    return (this.outside ?? problems.find(({ code }) => code !== NOT_A_MEMBER))?.message ?? null;
  }

  /** The address has served for joining only, or its node was removed. */
  #isOutdated({ address, expectedId, found, problem, isHint }: ListedAddress): boolean {
    if (!this.own.isTakenIn) return false;
    if (isHint || problem?.code === REMOVED) return true;
    // An earlier member with this node's id was there, and had not heard of its removal.
    if (this.own.generation && problem?.code === "duplicate-id") return true;
    const id = found?.id ?? expectedId;
    if (id === null || !this.wasRemoved(id)) return false;
    // The earlier member with that id was refused here, and the later one is neither stored nor was found here.
    const later = this.configuration && findNode(this.configuration, id);
    const isElsewhere = later && later.storeId !== found?.storeId && this.asCalled(later.address) !== address;
    if (problem?.code === "wrong-store" && isElsewhere) return true;
    // A later member with that id may be elsewhere.
    return !this.isMember(id) || problem?.code === "wrong-id" || problem?.code === "two-ids-at-one-address";
  }

  /**
   * Whether this node itself answers at all of its peers' addresses, for example behind a load balancer. If it founded
   * a cluster, each of the others would found one as well.
   */
  #findsOnlyItself(): boolean {
    return this.#isUnfounded() && this.list.namesOnlySelf;
  }

  /** The list has more entries than the cluster has slots: a cluster of that size would never be complete. */
  #countsTooMany(): boolean {
    return this.#clusterId === null && this.list.hasTwin;
  }
}
