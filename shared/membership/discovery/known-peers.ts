import type { Introduction } from "../../peers/wire/exchange.ts";
import { isDurableObjectAddress } from "../../protocol/durable-object-base.ts";
import { httpsAddress } from "../../protocol/https-address.ts";
import { generationOf, hasNode, nodesOf } from "../../raft/configuration.ts";
import { members } from "../../raft/quorum.ts";
import type { Configuration, Member, NodeId } from "../../raft/types.ts";
import { PeerReports } from "../identity/peer-reports.ts";
import type { SelfOptions } from "../identity/self-introduction.ts";
import type { NodeOptions } from "../node-options.ts";
import type { ContactStore } from "./address-clues.ts";
import { AddressClues } from "./address-clues.ts";
import { announcedAddress } from "./announced-address.ts";
import { asSeenFrom } from "./durable-object-addresses.ts";
import { MovedPeers } from "./moved-peers.ts";
import type { ListedAddress } from "./peer-list.ts";
import { idAt, PeerList } from "./peer-list.ts";

export interface KnownPeersOptions
  extends Pick<SelfOptions, "id" | "storeId" | "advertise">,
    Pick<NodeOptions, "peers" | "start" | "tlsOnly"> {
  /** Without it, contacts are kept only in memory. */
  readonly contactStore?: ContactStore | undefined;
  /** Called when an entry of the peer list or the state of a moved member has changed. */
  readonly onChange?: () => void;
}

const MAX_NEWCOMERS = 32;

/** Maps nodes to addresses, using the peer list, the log and incoming RPCs. `PeerDirectory` keeps it up to date. */
export class KnownPeers {
  readonly reports = new PeerReports();
  readonly clues: AddressClues;
  readonly moved: MovedPeers;
  readonly list: PeerList;
  /** The newest configuration in the log. */
  configuration: Configuration | null = null;
  /** The voters and learners of that configuration. */
  inLog: ReadonlyMap<NodeId, Member> = new Map();
  /** Nodes of this cluster that have sent an RPC but are not in this node's log yet. */
  readonly #newcomers = new Map<NodeId, Member>();
  /** New members that have taken over a node id which this node's log still assigns to the earlier member. */
  readonly #successors = new Map<NodeId, { readonly storeId: string; readonly generation: number }>();
  readonly #options: KnownPeersOptions;

  constructor(options: KnownPeersOptions) {
    this.#options = options;
    const { onChange = () => undefined } = options;
    const advertise = options.advertise && this.asDialled(options.advertise);
    const peers = options.peers.map(({ id, address }) => ({ id, address: this.asDialled(address) }));
    this.clues = new AddressClues(this, options.tlsOnly, options.contactStore);
    this.moved = new MovedPeers(this, this.clues, onChange);
    this.list = new PeerList({ ...options, advertise, peers }, onChange);
  }

  /** Returns the address as this node dials it: with https:// if only TLS is allowed. */
  asDialled(address: string): string {
    return this.#options.tlsOnly ? httpsAddress(address) : address;
  }

  /** Sets the log's newest configuration, which takes effect as soon as it is appended. */
  setConfiguration(configuration: Configuration | null): void {
    const before = this.configuration;
    this.configuration = configuration;
    const nodes = configuration === null ? [] : nodesOf(configuration);
    this.inLog = new Map(nodes.map((member) => [member.id, member]));
    if (configuration === null) return;
    // Forget what is known about an earlier member whose id has passed to another data directory.
    for (const member of nodes) {
      const { id, storeId } = member;
      const generation = generationOf(configuration, id);
      const successor = this.#successors.get(id);
      if (successor?.storeId === storeId) this.#successors.delete(id);
      else if (generation > (successor?.generation ?? 0) && !(before && hasNode(before, member))) {
        this.#successors.delete(id);
        this.#forgetPredecessor(id, storeId);
      }
      if (this.reports.get(id)?.storeId !== this.storeIdOf(id)) this.reports.delete(id);
    }
    this.clues.recordConfiguration();
  }

  /** Forgets a member whose removal is committed, unless its id has already passed to another data directory. */
  forgetRemoved({ id, storeId }: Pick<Member, "id" | "storeId">): void {
    if ((this.storeIdOf(id) ?? storeId) !== storeId) return;
    this.reports.delete(id);
    this.moved.forget(id);
    this.#newcomers.delete(id);
    this.#successors.delete(id);
  }

  /**
   * Records a new member that took over an existing id while this node was away. Its messages must be accepted, because it
   * may be the leader. Its votes and acknowledgements do not count until it is in this node's log (`hasSuccessor`). A member
   * reports its generation only once its addition is committed, so another member of that generation in this node's log was
   * never committed.
   */
  recordSuccessor(other: Introduction, from?: string): void {
    const { id, storeId, generation = 0 } = other;
    if (generation === 0 || id === this.#options.id || (this.storeIdOf(id) ?? storeId) === storeId) return;
    const known = this.#successors.get(id)?.generation ?? this.#generationInLog(id);
    if (generation < known) return;
    this.#successors.set(id, { storeId, generation });
    this.#forgetPredecessor(id, storeId);
    this.recordNewcomer(other, from);
  }

  /** Returns the generation of the log's current member with this id, or of the last one if it was removed. */
  #generationInLog(id: NodeId): number {
    if (this.configuration === null) return 0;
    return generationOf(this.configuration, id) - (this.inLog.has(id) ? 0 : 1);
  }

  /** Whether messages under this id come from a later member than the one in this node's log. */
  hasSuccessor(id: NodeId): boolean {
    return this.#successors.has(id);
  }

  #forgetPredecessor(id: NodeId, storeId: string): void {
    this.list.forgetPredecessor(id, storeId);
    this.moved.forget(id, storeId);
    this.#newcomers.delete(id);
  }

  /** Returns a member's address. An address from this node's peer list takes precedence over the one in the log. */
  addressOf(id: NodeId): string | null {
    return this.moved.addressOf(id) ?? this.usualAddressOf(id);
  }

  /** The address from the peer list or the log, even if the member was found elsewhere. */
  usualAddressOf(id: NodeId): string | null {
    const member = this.inLog.get(id) ?? this.#newcomers.get(id);
    const stored = member && this.#withoutPlaceholder(member.address);
    let shared: string | null = null;
    for (const { address, state, isShared } of this.list.summary.byNodeId.get(id) ?? []) {
      if (state.type !== "identified") continue;
      // A load balancer or a Cloudflare Worker's root URL is the last resort, because it may lead to another member the next
      // time.
      if (!isShared && stored !== `${address}/${id}`) return address;
      shared ??= address;
    }
    const expected = this.list.all.find(
      ({ expectedId, state }) => expectedId === id && state.refusal === null,
    );
    // The peer list may predate a member that has reused the id. The listed address is then used only after that member has
    // responded there.
    if (expected && !(member && this.wasRemoved(id))) return expected.address;
    if (stored === undefined) return shared;
    // The addresses of `--join` are only a way into the cluster, and may be gone by now.
    const remembered =
      this.#options.start?.type === "join"
        ? undefined
        : this.list.all.find((one) => this.#isRememberedAt(id, one));
    return remembered?.address ?? this.asDialled(stored);
  }

  /**
   * Whether a listed address that does not lead to the member now has led to it before, perhaps before a restart. It may
   * belong to a proxy that is down, which the stored address would bypass.
   */
  #isRememberedAt(id: NodeId, listed: ListedAddress): boolean {
    const { address, state, isShared } = listed;
    if (state.type === "self" || isShared || (idAt(listed) ?? id) !== id) return false;
    return this.storedAddressOf(id) !== `${address}/${id}` && this.clues.isStillAt(id, address);
  }

  /** Whether `address` is the member's usual one only because its listed address has a problem, such as another node there. */
  standsInForListed(id: NodeId, address: string): boolean {
    return this.list.all.some(
      (one) => one.expectedId === id && one.state.refusal !== null && one.address !== address,
    );
  }

  /** The member's address in the log, as this node dials it. Null if there is none, or only a placeholder. */
  storedAddressOf(id: NodeId): string | null {
    const address = this.inLog.get(id)?.address;
    return address === undefined || isDurableObjectAddress(address) ? null : this.asDialled(address);
  }

  /**
   * Returns the member's address from the log if it differs both from the address in use and from a newly announced one, and
   * otherwise null. Followers exchange no RPCs, so this node may have missed a move that the leader has stored. Without a
   * new announcement the log's address is not used, because it may bypass a proxy.
   */
  untriedStoredAddressOf(id: NodeId): string | null {
    const member = this.inLog.get(id);
    const announced = this.moved.nextAddressOf(id);
    if (member === undefined || announced === null) return null;
    const stored = this.asDialled(this.#withoutPlaceholder(member.address));
    return stored === announced || stored === this.addressOf(id) ? null : stored;
  }

  /**
   * Replaces the placeholder for a Worker's URL with the real URL. A process that joins Durable Objects reads old
   * configurations first, which may still contain the placeholder.
   */
  #withoutPlaceholder(address: string): string {
    if (!isDurableObjectAddress(address)) return address;
    for (const { address: via, expectedId, state } of this.list.summary.others) {
      if (expectedId !== null || state.node === null) continue;
      const { id } = state.node;
      if (isDurableObjectAddress(this.inLog.get(id)?.address ?? "")) return asSeenFrom(via, id, address);
    }
    return address;
  }

  /** Whether a member with this id was removed. */
  wasRemoved(id: NodeId): boolean {
    return this.configuration !== null && generationOf(this.configuration, id) > 0;
  }

  storeIdOf(id: NodeId): string | null {
    const known =
      this.#successors.get(id) ??
      this.inLog.get(id) ??
      this.list.summary.byNodeId.get(id)?.[0]?.state.node ??
      this.#newcomers.get(id);
    return known?.storeId ?? null;
  }

  /** Whether the peer's store id matches the store id that this node knows for the peer's node id. */
  isIdentified({ id, storeId }: Introduction): boolean {
    return this.storeIdOf(id) === storeId;
  }

  /**
   * Whether the node joined the cluster with this address. The peer list or an earlier discovery may associate the address
   * with another node, because a machine with a new disk returns as a new node.
   */
  isStoredAddress({ id, storeId }: Introduction, address: string): boolean {
    const member = this.inLog.get(id) ?? this.#newcomers.get(id);
    return member?.storeId === storeId && this.asDialled(member.address) === address;
  }

  /**
   * Remembers the address of a member that is not in this node's log yet. The leader may have joined while this node was
   * away, and this node needs its address to request a snapshot.
   */
  recordNewcomer({ id, storeId, address: text }: Introduction, from: string | undefined): void {
    const address = text === undefined ? null : announcedAddress({ text, from }, null);
    if (address !== null && this.#newcomers.size < MAX_NEWCOMERS)
      this.#newcomers.set(id, { id, storeId, address });
  }

  /** The address that this node's list gives for an id. */
  listedAddressOf(id: NodeId): string | undefined {
    return this.list.all.find(({ expectedId }) => expectedId === id)?.address;
  }

  /** Whether an entry of the peer list names this id, or has answered with it. */
  isInPeerList(id: NodeId): boolean {
    return this.list.all.some(
      ({ expectedId, state, isHint }) => !isHint && (expectedId === id || state.node?.id === id),
    );
  }

  /** Returns the id and address of every other node of the cluster. The id is null for a node that is not identified yet. */
  peers(): { readonly id: NodeId | null; readonly address: string }[] {
    const { id: self } = this.#options;
    if (this.configuration === null)
      return this.list.summary.others.map((listed) => ({ id: idAt(listed), address: listed.address }));
    return [...this.configuration.slots, ...(this.configuration.learners ?? [])]
      .filter(({ id }) => id !== self)
      .map(({ id, address }) => ({
        id,
        address: (id !== null && this.addressOf(id)) || this.asDialled(address),
      }));
  }

  memberIds(): NodeId[] {
    return this.configuration ? members(this.configuration).map(({ id }) => id) : [];
  }

  clusterSize(): number {
    return this.configuration?.slots.length ?? this.list.summary.size;
  }
}
