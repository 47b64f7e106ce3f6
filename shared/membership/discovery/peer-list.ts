import type { Introduction } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { AutoJoinPlan } from "../auto-join.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { refuse } from "../identity/peer-refusals.ts";
import type { NodeOptions } from "../node-options.ts";

/** The list of peers that a node was started with, and what it has found out about each of them. */

/** What this node has discovered about one address in its peer list. */
export interface ListedAddress {
  readonly address: string;
  readonly expectedId: NodeId | null;
  /** Whether the address has been contacted since a new peer was last identified. */
  tried: boolean;
  isSelf: boolean;
  found: { readonly id: NodeId; readonly storeId: string } | null;
  /**
   * The cluster size that the node at this address expects. Undefined if that node has not checked its own peer list yet, or
   * is already in a cluster.
   */
  size: number | undefined;
  /** The cluster id of the node at this address, or null while it has none. */
  clusterId: string | null;
  problem: PeerRefusal | null;
  /** Another entry of the list leads to the same node. */
  isDuplicate: boolean;
  /**
   * True if a member reported this address as the leader's. It may be a second address of a node in the peer list, which is
   * not an error.
   */
  readonly isHint?: true;
  /** A node joins through this address, and several members have answered there: it is a load balancer. */
  isShared?: true;
}

type ListOwner = Pick<NodeOptions, "id" | "peers" | "advertise" | "start"> & { readonly storeId: string };

export class PeerList {
  readonly all: ListedAddress[];
  readonly #self: ListOwner;
  readonly #autoJoins: boolean;

  constructor(self: ListOwner) {
    this.#self = self;
    this.#autoJoins = self.start?.type === "auto-join";
    this.all = self.peers
      .filter(({ id }) => id !== self.id)
      .map(({ address, id }) => newlyListed(address, id, address === self.advertise));
  }

  /** Adds the address that a member has named as the leader's. */
  add(address: string): void {
    if (this.at(address) === undefined) this.all.push({ ...newlyListed(address, null, false), isHint: true });
  }

  /** The entries of the peer list, except those that lead to this node itself. */
  get others(): ListedAddress[] {
    return this.all.filter(({ isSelf }) => !isSelf);
  }

  /** The cluster size that the list implies, including this node. */
  get size(): number {
    return 1 + this.others.filter(({ isHint }) => !isHint).length;
  }

  at(address: string): ListedAddress | undefined {
    return this.all.find((listed) => listed.address === address);
  }

  /** The node that was first found under an id, even if it was refused later. */
  foundAs(id: NodeId): ListedAddress["found"] {
    return this.all.find((listed) => listed.found?.id === id)?.found ?? null;
  }

  /** Whether every address has been contacted. `size` is valid only then, because an address may lead to this node itself. */
  get isAllTried(): boolean {
    return this.all.every(({ tried }) => tried);
  }

  get hasDuplicate(): boolean {
    return this.all.some(({ isDuplicate }) => isDuplicate);
  }

  get namesOnlySelf(): boolean {
    return this.all.length > 0 && this.all.every(({ isSelf }) => isSelf);
  }

  /** Records and returns whether the node that has responded at a listed address is this node itself. */
  detectSelf(listed: ListedAddress, { id, storeId }: Introduction): boolean {
    listed.isSelf = id === this.#self.id && storeId === this.#self.storeId;
    if (listed.isSelf && this.#autoJoins) listed.found = listed.problem = null;
    return listed.isSelf;
  }

  /** Marks an address at which a second node has responded. Only a node that joins a cluster may list such an address. */
  detectLoadBalancer(listed: ListedAddress, { id, clusterId }: Introduction): void {
    const joins = this.#self.start?.type === "join" || (this.#autoJoins && clusterId !== null);
    if (joins && listed.expectedId === null && listed.found !== null && listed.found.id !== id)
      listed.isShared = true;
  }

  /** Records a peer's response, and why it is rejected. Returns whether it is the first to be accepted at this address. */
  recordAnswer(listed: ListedAddress, other: Introduction, refusal: PeerRefusal | null): boolean {
    const isFirst = refusal === null && listed.found === null;
    if (refusal === null) listed.found = { id: other.id, storeId: other.storeId };
    listed.problem = refusal;
    listed.size = other.size;
    listed.clusterId = other.clusterId;
    // Under auto-join, each survey checks for duplicates itself. Nodes that rejected each other's surveys would wait for ever.
    listed.isDuplicate = !this.#autoJoins && refusal?.code === "one-node-at-two-addresses";
    return isFirst;
  }

  /** Returns a rejection if the node that responded at `address` does not match the peer list, otherwise null. */
  refusalOf(address: string, other: Introduction): PeerRefusal | null {
    const listed = this.at(address);
    if (!listed || listed.isHint || listed.isShared) return null;
    if (listed.expectedId !== null && listed.expectedId !== other.id) {
      return refuse(
        "wrong-id",
        `${address} is listed as node ${listed.expectedId} but identifies itself as node ${other.id}`,
      );
    }
    if (listed.found !== null && listed.found.id !== other.id) {
      return refuse(
        "two-ids-at-one-address",
        `${address} was node ${listed.found.id}, but now identifies itself as node ${other.id}`,
      );
    }
    const duplicate = this.all.find(
      (one) => one !== listed && !one.isHint && !one.isShared && one.found?.id === other.id,
    );
    if (!duplicate) return null;
    return duplicate.found?.storeId === other.storeId
      ? refuse(
          "one-node-at-two-addresses",
          `${duplicate.address} and ${address} are the same node ${other.id}: list it once`,
        )
      : refuse(
          "duplicate-id",
          `two nodes have the ID ${other.id}, at ${duplicate.address} and ${address}: give each node a unique ID`,
        );
  }

  /** Forgets what was discovered about the earlier member with this id, which has passed to the data directory `storeId`. */
  forgetPredecessor(id: NodeId, storeId: string): void {
    for (const listed of this.all) {
      if ((listed.found?.id ?? listed.expectedId) !== id || listed.found?.storeId === storeId) continue;
      listed.found = null;
      listed.problem = null;
    }
  }

  /** Updates the list from an auto-join survey. While a node waits, its peers may lose their disks or form a cluster. */
  followPlan({ action, answers }: AutoJoinPlan): void {
    // Unless the node is joining, remove the leader hints, which are at the end of the list.
    while (action !== "join" && this.all.at(-1)?.isHint) this.all.pop();
    for (const [address, { storeId, clusterId }] of answers) {
      const listed = this.at(address)!;
      if (listed.found?.storeId !== storeId) listed.found = null;
      listed.clusterId ??= clusterId;
      listed.isSelf = false;
    }
  }

  /** Marks the addresses at which no node has answered, so that they are asked again. */
  resetUnanswered(): void {
    for (const listed of this.all) {
      if (listed.found === null && !listed.isSelf && listed.problem === null) listed.tried = false;
    }
  }
}

function newlyListed(address: string, expectedId: NodeId | null, isSelf: boolean): ListedAddress {
  return {
    address,
    expectedId,
    tried: isSelf,
    isSelf,
    found: null,
    size: undefined,
    clusterId: null,
    problem: null,
    isDuplicate: false,
  };
}
