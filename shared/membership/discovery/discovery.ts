import { findNode, hasNode, nodesOf } from "../../raft/configuration.ts";
import type { Member } from "../../raft/types.ts";
import type { OwnMembership } from "../identity/own-membership.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { NOT_A_MEMBER } from "../identity/peer-refusals.ts";
import type { Bootstrap, BootstrapOptions } from "./bootstrap.ts";
import type { KnownPeers } from "./known-peers.ts";
import type { ListedAddress, PeerList } from "./peer-list.ts";

export interface DiscoveryOptions extends BootstrapOptions {
  /** See `Lifecycle.dialsMembers`. Default: true. */
  readonly dialsMembers?: () => boolean;
}

/**
 * Peer discovery: a node starts with a list of addresses, and must identify the node at each. This class decides which
 * addresses to contact, and records which have been tried.
 */
export class Discovery {
  readonly #options: DiscoveryOptions;
  readonly #known: KnownPeers;
  readonly #list: PeerList;
  readonly #own: OwnMembership;
  readonly #bootstrap: Bootstrap;
  #discoveries = 0;
  /** The store ids whose current incarnation this node has recorded (rollback-detector.ts). */
  readonly #recorded = new Set<string>();
  /** The members that are not in `#recorded`. This node contacts them, although followers otherwise exchange no RPCs. */
  #unrecorded: readonly Member[] = [];

  constructor(options: DiscoveryOptions, known: KnownPeers, own: OwnMembership, bootstrap: Bootstrap) {
    this.#options = options;
    this.#known = known;
    this.#list = known.list;
    this.#own = own;
    this.#bootstrap = bootstrap;
  }

  /** Returns the addresses whose node must still be identified. Usually empty once every member is known. */
  addressesToAsk(): string[] {
    // This runs in every turn of the loop, so it computes an address only if that address must be contacted.
    const addresses: string[] = [];
    if (this.#bootstrap.plan?.action === "wait") return addresses;
    // A Durable Object's name is its address, and its incarnation never changes, so such members need no discovery.
    const trustsLog = this.#options.dialsMembers?.() === false && this.#own.isBoundVoter;
    for (const listed of this.#list.all) {
      if (trustsLog && listed.problem === null && this.#bootstrap.isMember(listed.expectedId ?? "")) continue;
      if (listed.isSelf) {
        // Keep probing an address that led to this node itself, because a load balancer there may choose another node the
        // next time.
        if (this.#bootstrap.findsOnlyItself()) addresses.push(listed.address);
        continue;
      }
      if (
        listed.found === null ||
        listed.problem !== null ||
        !this.#bootstrap.countsSameSize(listed) ||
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
    // Do not keep asking at a moved peer's new address. If another cluster took it over, that would be a request to join it.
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
    // Keep contacting a peer that is in a cluster until this node is added or rejected. A joining node does so even before
    // the peer has a cluster, because no initial member will contact it.
    const waitsToJoin = listed.clusterId !== null || this.#options.start?.type === "join";
    if (this.#known.configuration === null) return this.#own.clusterId === null && waitsToJoin;
    return findNode(this.#known.configuration, listed.found.id) === undefined;
  }

  /** Whether the peer at this address is identified, but has not yet reported the cluster size that this node expects. */
  isSizePendingAt(address: string): boolean {
    // Under auto-join, a node that waits for its peers reports no size, possibly for a long time, so fast retries do not
    // help.
    if (this.#options.start?.type === "auto-join" && this.#bootstrap.plan?.action !== "found") return false;
    const listed = this.#list.at(address);
    return (
      listed !== undefined &&
      listed.found !== null &&
      listed.problem === null &&
      !this.#bootstrap.countsSameSize(listed)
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
    return this.#bootstrap.isNeeded && !this.#list.isAllTried && this.outside === null;
  }

  /**
   * The rejection that this node got if it is in no cluster and its peers' cluster has no unclaimed voter slot. Otherwise
   * null.
   */
  get outside(): PeerRefusal | null {
    if (!this.#bootstrap.isNeeded) return null;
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
    if (listed && (asked === this.#discoveries || !this.#bootstrap.isNeeded)) listed.tried = true;
  }

  /** Records that a peer was identified at a listed address for the first time. */
  recordDiscovery(): void {
    if (!this.#bootstrap.isNeeded) return;
    this.#discoveries++;
    this.#list.resetUnanswered();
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
}

/**
 * Whether contacting this address showed that one of the two nodes has no voter slot in the other's cluster. Addresses from
 * leader hints are ignored, because another cluster may have taken over a dead member's address.
 */
function hasNoSlot(listed: ListedAddress | undefined): boolean {
  return listed?.problem?.code === NOT_A_MEMBER && !listed.isHint;
}
