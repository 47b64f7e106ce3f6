import { findNode, hasNode, nodesOf } from "../../raft/configuration.ts";
import type { Member, NodeId } from "../../raft/types.ts";
import type { OwnMembership } from "../identity/own-membership.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import type { Bootstrap, BootstrapOptions } from "./bootstrap.ts";
import type { KnownPeers } from "./known-peers.ts";
import type { ListedAddress, PeerList } from "./peer-list.ts";
import { hasNoSlot } from "./peer-list.ts";

export interface DiscoveryOptions extends BootstrapOptions {
  /** See `Lifecycle.dialsMembers`. Default: true. */
  readonly dialsMembers?: () => boolean;
  /** Called when the members whose incarnation is unknown have changed. */
  readonly onChange?: () => void;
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

  /** Returns the addresses to contact. Usually empty once every member is known. */
  addressesToAsk(): string[] {
    if (this.#bootstrap.plan?.action === "wait") return [];
    const addresses = new Set([
      ...this.#unresolvedEntries(),
      ...this.#unlistedOpenSlots(),
      ...(this.#own.doubtsMembership ? this.#allPeers() : []),
      ...this.#known.moved.addressesToProbe(),
      ...this.#unrecordedMembers(),
    ]);
    return [...addresses];
  }

  /** Whether `addressesToAsk` can change only together with the peer list, the configuration or a call of `onChange`. */
  get isSettled(): boolean {
    return this.#own.isBoundVoter && !this.#known.moved.isAnyAway && this.#unrecordedMembers().length === 0;
  }

  /** A Durable Object's name is its address, and its incarnation never changes, so such members need no discovery. */
  get #trustsLog(): boolean {
    return this.#options.dialsMembers?.() === false && this.#own.isBoundVoter;
  }

  #unresolvedEntries(): string[] {
    return this.#list.all.filter((listed) => this.#isUnresolved(listed)).map(({ address }) => address);
  }

  #isUnresolved(listed: ListedAddress): boolean {
    const { state, expectedId, clusterId } = listed;
    const isKnownFromLog = this.#trustsLog && expectedId !== null && this.#bootstrap.isMember(expectedId);
    switch (state.type) {
      case "untried":
      case "silent":
        return !isKnownFromLog;
      case "identified":
        if (isKnownFromLog) return false;
        return !this.#bootstrap.countsSameSize(listed) || this.#awaitsAdmission(state.node.id, clusterId);
      case "refused":
        return true;
      case "self":
        // A load balancer at this address may choose another node the next time.
        return this.#bootstrap.findsOnlyItself();
    }
  }

  /** Whether this node or the peer `id`, which is in the cluster `clusterId`, still waits to be added to the other's cluster. */
  #awaitsAdmission(id: NodeId, clusterId: string | null): boolean {
    const { configuration } = this.#known;
    if (configuration !== null) return findNode(configuration, id) === undefined;
    // Keep contacting a peer that is in a cluster until this node is added or rejected. A joining node does so even before
    // the peer has a cluster, because no initial member will contact it.
    return this.#own.clusterId === null && (clusterId !== null || this.#options.start?.type === "join");
  }

  #unlistedOpenSlots(): string[] {
    return (this.#known.configuration?.slots ?? [])
      .filter(({ id }) => id === null)
      .map(({ address }) => this.#known.asDialled(address))
      .filter((address) => this.#list.at(address) === undefined);
  }

  #allPeers(): string[] {
    return [...this.#known.peers(), ...this.#list.summary.others].map(({ address }) => address);
  }

  #unrecordedMembers(): string[] {
    if (this.#own.clusterId === null || this.#trustsLog) return [];
    return this.#unrecorded
      .filter(({ id }) => !this.#known.hasSuccessor(id))
      .flatMap(({ id }) => this.#known.addressOf(id) ?? []);
  }

  /** Whether the peer at this address is identified, but has not yet reported the cluster size that this node expects. */
  isSizePendingAt(address: string): boolean {
    // Under auto-join, a node that waits for its peers reports no size, possibly for a long time, so fast retries do not
    // help.
    if (this.#options.start?.type === "auto-join" && this.#bootstrap.plan?.action !== "found") return false;
    const listed = this.#list.at(address);
    if (listed === undefined) return false;
    const { node, refusal } = listed.state;
    return node !== null && refusal === null && !this.#bootstrap.countsSameSize(listed);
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
    return this.#bootstrap.isNeeded && !this.#list.summary.isAllTried && this.outside === null;
  }

  /**
   * The rejection that this node got if it is in no cluster and its peers' cluster has no unclaimed voter slot. Otherwise
   * null.
   */
  get outside(): PeerRefusal | null {
    const { noSlot } = this.#list.summary;
    return noSlot !== null && this.#bootstrap.isNeeded ? noSlot : null;
  }

  /** Whether this node or the peer at `address` has no voter slot in the other's cluster. If so, the address is not retried. */
  hasNoSlotAt(address: string): boolean {
    const listed = this.#list.at(address);
    return this.outside !== null || (listed !== undefined && hasNoSlot(listed));
  }

  /** Records that no node responded at `address`. `asked` is the value of `discoveries` when the RPC began. */
  recordNoAnswer(address: string, asked = this.#discoveries): void {
    const listed = this.#list.at(address);
    if (listed && (asked === this.#discoveries || !this.#bootstrap.isNeeded))
      this.#list.recordAttempt(listed);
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
    if (listed) this.#list.recordRefusal(listed, refusal, clusterId);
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
    this.#options.onChange?.();
  }
}
