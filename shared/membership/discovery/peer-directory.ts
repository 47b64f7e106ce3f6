import type { Introduction } from "../../peers/wire/exchange.ts";
import type { Configuration } from "../../raft/types.ts";
import type { NodeMessage } from "../../replica/messages.ts";
import type { AdmissionFacts } from "../admission/checks.ts";
import {
  acceptsMessagesOf,
  asksToReuseId,
  checkIdentity,
  checkSlot,
  isInConfiguration,
} from "../admission/checks.ts";
import type { AutoJoinPlan } from "../auto-join.ts";
import { MemberVersions } from "../identity/member-versions.ts";
import { OwnMembership } from "../identity/own-membership.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { onlyItselfRefusal } from "../identity/peer-refusals.ts";
import type { SelfOptions } from "../identity/self-introduction.ts";
import { SelfIntroduction } from "../identity/self-introduction.ts";
import { Bootstrap } from "./bootstrap.ts";
import type { DiscoveryOptions } from "./discovery.ts";
import { Discovery } from "./discovery.ts";
import type { KnownPeersOptions } from "./known-peers.ts";
import { KnownPeers } from "./known-peers.ts";
import { PeerListProblems } from "./peer-list-problems.ts";

/** Who the sender of an RPC says that it is. */
export interface ClaimedIdentity {
  readonly clusterId: string;
  readonly id: string;
  readonly storeId: string;
}

export type DirectoryOptions = Omit<SelfOptions & KnownPeersOptions & DiscoveryOptions, "onChange">;

/**
 * What this node knows of itself and of its peers. The directory keeps its parts up to date, from the log and from the
 * peers' introductions, and supplies the facts for admission/checks.ts.
 *
 * Votes and acknowledgements count by member. A member is an id together with the one data directory that may use it.
 */
export class PeerDirectory {
  readonly known: KnownPeers;
  readonly bootstrap: Bootstrap;
  readonly discovery: Discovery;
  readonly problems: PeerListProblems;
  readonly own: OwnMembership;
  readonly versions: MemberVersions;
  /** Called when a peer's RPC or response, or the lack of one, may have changed `Discovery.addressesToAsk`. */
  onChange: () => void = () => undefined;
  /** The address to which a member last sent an RPC for this node. */
  dialledAt: string | null = null;
  /** The leader's address, as a peer last reported it. This node's log lacks it if the leader joined while this node was away. */
  #reportedLeaderAt: string | null = null;
  readonly #options: DirectoryOptions;
  readonly #self: SelfIntroduction;
  #removedStoreIds = new Set<string>();

  constructor(options: DirectoryOptions) {
    const onChange = () => this.onChange();
    this.#options = options;
    this.#self = new SelfIntroduction(options);
    this.known = new KnownPeers({ ...options, onChange });
    this.versions = new MemberVersions(options, this.known.reports);
    this.own = new OwnMembership(options);
    this.bootstrap = new Bootstrap(options, this.known, this.own, this.#self);
    this.discovery = new Discovery({ ...options, onChange }, this.known, this.own, this.bootstrap);
    this.problems = new PeerListProblems(options.id, this.known, this.own, this.bootstrap, this.discovery);
  }

  /** See `OwnMembership`. */
  get clusterId(): string | null {
    return this.own.clusterId;
  }

  get advertisedAddress(): string {
    return this.known.asDialled(this.#self.advertisedAddress);
  }

  get memberAddress(): string {
    return this.known.asDialled(this.#self.memberAddress);
  }

  /** See `SelfIntroduction`. */
  get likelyAddress(): string {
    return this.known.asDialled(this.#self.likelyAddress);
  }

  setConfiguration(configuration: Configuration | null): void {
    const wasStored = this.#storesReportedLeader();
    this.known.setConfiguration(configuration);
    if (wasStored && !this.#storesReportedLeader()) this.#reportedLeaderAt = null;
    this.discovery.findUnrecorded();
    this.versions.setConfiguration(configuration);
    this.own.setConfiguration(configuration);
  }

  /** Records a committed configuration. From now on the nodes that it removed are notified of their removal. */
  setCommitted(configuration: Configuration): void {
    this.#removedStoreIds = new Set(configuration.removed?.map(({ storeId }) => storeId));
    for (const member of configuration.removed ?? []) this.known.forgetRemoved(member);
    this.own.setCommitted(configuration);
  }

  /** Sets the auto-join plan. `plan` is null before the first survey, and once the log has a configuration. */
  setPlan(plan: AutoJoinPlan | null): void {
    const { configuration, list } = this.known;
    this.bootstrap.plan = plan;
    if (plan !== null) list.followPlan(plan);
    // A node that has received only a part of the log may have to repeat its join request.
    const isHalfway = configuration !== null && this.own.generation === null;
    this.own.joins = isHalfway ? { cluster: configuration.clusterId } : plan?.joins;
  }

  /** Binds this node to a cluster permanently. Called when the entry with the cluster id is committed. */
  bind(clusterId: string): void {
    this.own.clusterId = clusterId;
  }

  /** Returns the identity that this node sends with every RPC. The same instance is returned until a field changes. */
  introduction(): Introduction {
    const { clusterId, joinRequest, generation } = this.own;
    return this.#self.make(
      this.versions.inForce,
      clusterId,
      clusterId === null ? this.#size() : undefined,
      joinRequest,
      generation ?? 0,
    );
  }

  /**
   * Records a node's response from `address`. Returns why this node rejects that node, or null. The response must pass
   * `checkIdentity` and `checkSlot`, and agree with the peer list.
   */
  recordAnswer(address: string, other: Introduction): PeerRefusal | null {
    const { known } = this;
    this.recordGeneration(other);
    const listed = known.list.at(address);
    if (listed) known.list.recordAttempt(listed);

    // The peer list may still identify a removed member, which must stay forgotten.
    const wasIdentified = known.isIdentified(other) && !this.#removedStoreIds.has(other.storeId);
    const hasMoved = wasIdentified && known.moved.recordAnswer(address, other);
    if (hasMoved) return this.refusalOf(other, address);

    if (listed && known.list.detectSelf(listed, other))
      return this.bootstrap.findsOnlyItself() ? onlyItselfRefusal(this.#options.id, address) : null;
    if (asksToReuseId(other, known.configuration)) return this.refusalOf(other, address);

    if (listed) known.list.detectLoadBalancer(listed, other);
    const refusal = this.#checkAnswer(address, other);
    const isDiscovery = listed !== undefined && known.list.recordAnswer(listed, other, refusal);
    if (refusal !== null) return refusal;

    if (isDiscovery) this.discovery.recordDiscovery();
    this.recordIntroduction(other);
    this.#self.recordFound(other.id);
    // After a restart the log identifies a member, but its listed address becomes its usual one only now.
    if ((!wasIdentified || isDiscovery) && known.isIdentified(other))
      known.moved.recordAnswer(address, other);
    return null;
  }

  #checkAnswer(address: string, other: Introduction): PeerRefusal | null {
    const { known } = this;
    const mismatch = known.isStoredAddress(other, address) ? null : known.list.refusalOf(address, other);
    if (mismatch !== null) return mismatch;
    const facts = this.admissionFacts(other);
    const refusal = checkIdentity(other, facts, address);
    // Under auto-join, a node without a voter slot asks to join after its next survey of the peers.
    if (refusal !== null || this.#options.start?.type === "auto-join") return refusal;
    return checkSlot(other, facts, address);
  }

  /**
   * Records whether the peer has taken over an earlier member's id. Must be called for every introduction before it is
   * checked. `from` is the sender's IP address.
   */
  recordGeneration(other: Introduction, from?: string): void {
    if (other.clusterId !== null && (this.own.clusterId ?? other.clusterId) === other.clusterId)
      this.known.recordSuccessor(other, from);
  }

  /** Returns the state of this node that the admission checks need for this peer. */
  admissionFacts(peer: Introduction): AdmissionFacts {
    const { known, own } = this;
    return {
      id: this.#options.id,
      storeId: this.#options.storeId,
      clusterId: own.clusterId,
      configuration: known.configuration,
      removedStoreIds: this.#removedStoreIds,
      size: this.#size(),
      hasTriedAllAddresses: known.list.summary.isAllTried,
      listsOneNodeTwice: known.list.summary.hasDuplicate,
      isCommittedMember: own.isCommittedMember,
      isJoiner: own.isJoiner,
      isReusingId: own.isReusingId,
      peerStoreId: known.storeIdOf(peer.id),
    };
  }

  /** The addresses of the peer list, and those at which members are stored or have responded. */
  knownAddresses(): string[] {
    const { known, own } = this;
    // A leader's address that was added to the list serves only for joining. That leader may be removed later.
    const listed = known.list.all.filter(({ isHint }) => !isHint || !own.isCommittedMember);
    return [
      ...[...listed, ...known.peers()].map(({ address }) => address),
      ...this.#storedAddresses(),
      ...(this.#reportedLeaderAt === null ? [] : [this.#reportedLeaderAt]),
    ];
  }

  #storedAddresses(): string[] {
    const { known } = this;
    return Array.from(known.inLog.values(), ({ address }) => known.asDialled(address));
  }

  #storesReportedLeader(): boolean {
    return this.#reportedLeaderAt !== null && this.#storedAddresses().includes(this.#reportedLeaderAt);
  }

  /** Returns whether the identity is that of a member of this cluster, or of a removed one. Null if it is neither. */
  standingOf({ clusterId, id, storeId }: ClaimedIdentity): "member" | "removed" | null {
    if (clusterId !== (this.own.clusterId ?? this.known.configuration?.clusterId)) return null;
    if (this.#removedStoreIds.has(storeId)) return "removed";
    return this.known.storeIdOf(id) === storeId ? "member" : null;
  }

  /** Returns why the peer's identity is rejected, or null (see `checkIdentity`). */
  refusalOf(other: Introduction, address: string | null): PeerRefusal | null {
    return checkIdentity(other, this.admissionFacts(other), address);
  }

  /** Whether this node currently accepts the peer's messages (admission/checks.ts). */
  acceptsMessagesOf(other: Introduction): boolean {
    return acceptsMessagesOf(other, this.admissionFacts(other));
  }

  /** See `AdmissionFacts.size`. */
  #size(): number | undefined {
    const { configuration, list } = this.known;
    // Report no expected size after a membership change, because the nodes' peer lists then have different lengths.
    const hasChanged = configuration?.learners !== undefined || configuration?.removed !== undefined;
    const isUnlisted = this.#options.start?.type === "join" || this.bootstrap.plan?.isListed === false;
    if (hasChanged || isUnlisted) return undefined;
    return configuration?.slots.length ?? (list.summary.isAllTried ? list.summary.size : undefined);
  }

  /**
   * Records what a peer reports about itself. Adopts the peer's cluster id if this node's log has the same id: a peer
   * reports a cluster id only once the entry with that id is committed.
   */
  recordIntroduction(other: Introduction): void {
    if (this.known.isIdentified(other)) this.known.reports.record(other);
    if (this.own.clusterId !== null || other.clusterId === null) return;
    if (this.known.configuration?.clusterId === other.clusterId) this.own.clusterId = other.clusterId;
  }

  /**
   * Records an incoming RPC. `dialled` is this node's address in the sender's peer list, and is trusted only once the sender
   * is identified.
   */
  recordRpc(other: Introduction, dialled: string, from?: string): void {
    const { known, own } = this;
    const isOurs = own.clusterId !== null && other.clusterId === own.clusterId;
    if ((isOurs || this.#mayLackClusterId(other)) && known.isIdentified(other))
      known.clues.recordRpc(other, from);
    else {
      known.clues.recordSource(other, from);
      if (isOurs) known.recordNewcomer(other, from);
    }
    if (isOurs) this.dialledAt = dialled;
    known.list.recordRpc(other);
    this.#self.recordDialled(
      other.id,
      dialled,
      () => this.acceptsMessagesOf(other) && known.isIdentified(other),
    );
  }

  /** Whether this node or the sender may be a member that does not know its cluster id yet. */
  #mayLackClusterId(sender: Introduction): boolean {
    const isMember = isInConfiguration(sender, this.known.configuration);
    if (this.own.clusterId === null) return isMember || sender.clusterId !== null;
    return isMember && sender.joins !== undefined;
  }

  /** Records the reported address of the leader. A node that asks to join sends its request there. */
  recordLeaderAt(address: string): void {
    this.#reportedLeaderAt = this.known.asDialled(address);
    if (this.own.clusterId === null || this.own.mustAskAgain) this.known.list.addHint(this.#reportedLeaderAt);
  }

  /**
   * Whether the message may be passed to Raft. A response counts only if it comes from the member that is in this log. Once
   * this node knows its cluster id, it drops AppendEntries from a leader whose log has another cluster id.
   */
  mayReachCore(message: NodeMessage): boolean {
    if (message.type === "RequestVoteResponse" || message.type === "AppendEntriesResponse")
      return !this.known.hasSuccessor(message.from);
    if (message.type !== "AppendEntries" || this.own.clusterId === null) return true;
    return message.logClusterId === undefined || message.logClusterId === this.own.clusterId;
  }
}
