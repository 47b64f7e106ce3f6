import type { Introduction } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { AutoJoinPlan } from "../auto-join.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { NOT_A_MEMBER, refuse } from "../identity/peer-refusals.ts";
import type { NodeOptions } from "../node-options.ts";
import type { AddressState } from "./address-state.ts";
import {
  afterAcceptance,
  afterAttempt,
  afterDiscoveryElsewhere,
  afterIdReuse,
  afterOtherResponse,
  afterOwnResponse,
  afterRefusal,
  afterSurvey,
  SELF,
  UNTRIED,
} from "./address-state.ts";

/** One address in the peer list. Only `PeerList` changes it. */
export interface ListedAddress extends Findings {
  readonly address: string;
  readonly expectedId: NodeId | null;
  /**
   * True if a member reported this address as the leader's. It may be a second address of a node in the peer list, which is
   * not an error.
   */
  readonly isHint: boolean;
}

/** The state of an address, and what the responses from there have shown. The latter outlasts a change of state. */
interface Findings {
  readonly state: AddressState;
  /**
   * The cluster size that the node at this address expects. Undefined if that node has not checked its own peer list yet, or
   * is already in a cluster.
   */
  readonly size: number | undefined;
  /** The cluster id of the node at this address, or null while it has none. */
  readonly clusterId: string | null;
  /** Another entry of the list leads to the node that last responded here. */
  readonly isDuplicate: boolean;
  /** A node joins through this address, and several members have answered there: it is a load balancer. */
  readonly isShared: boolean;
}

/** Facts about the whole list. Every RPC needs some, so they are computed when an entry changes. */
interface ListSummary {
  /** The entries, except those that lead to this node itself. */
  readonly others: readonly ListedAddress[];
  /** Whether every address has been contacted. `size` is valid only then, because an address may lead to this node itself. */
  readonly isAllTried: boolean;
  /** The cluster size that the list implies, including this node. */
  readonly size: number;
  readonly hasDuplicate: boolean;
  readonly namesOnlySelf: boolean;
  /** The first rejection for which `hasNoSlot` holds. */
  readonly noSlot: PeerRefusal | null;
  /** The entries at which an id was accepted, even if it was rejected later. */
  readonly byNodeId: ReadonlyMap<NodeId | undefined, readonly ListedAddress[]>;
}

type ListOwner = Pick<NodeOptions, "id" | "peers" | "advertise" | "start"> & { readonly storeId: string };

/** The list of peers that a node was started with, and what it has found out about each of them. */
export class PeerList {
  all: readonly ListedAddress[];
  summary: ListSummary;
  readonly #self: ListOwner;
  readonly #autoJoins: boolean;
  readonly #onChange: () => void;

  constructor(self: ListOwner, onChange: () => void) {
    this.#self = self;
    this.#autoJoins = self.start?.type === "auto-join";
    this.#onChange = onChange;
    this.all = self.peers
      .filter(({ id }) => id !== self.id)
      .map(({ address, id }) => newlyListed(address, id, address === self.advertise ? SELF : UNTRIED));
    this.summary = summarize(this.all);
  }

  at(address: string): ListedAddress | undefined {
    for (const listed of this.all) if (listed.address === address) return listed;
    return undefined;
  }

  /** Adds the address that a member has named as the leader's. */
  addHint(address: string): void {
    if (this.at(address) === undefined)
      this.#setAll([...this.all, { ...newlyListed(address, null, UNTRIED), isHint: true }]);
  }

  /** Records that an RPC to the address has ended, with or without a response. */
  recordAttempt(listed: ListedAddress): void {
    this.#update(listed, { state: afterAttempt(listed.state) });
  }

  /** Records and returns whether the node that has responded at a listed address is this node itself. */
  detectSelf(listed: ListedAddress, { id, storeId }: Introduction): boolean {
    const isSelf = id === this.#self.id && storeId === this.#self.storeId;
    if (!isSelf) this.#update(listed, { state: afterOtherResponse(listed.state) });
    else this.#update(listed, { state: this.#autoJoins ? SELF : afterOwnResponse(listed.state) });
    return isSelf;
  }

  /** Marks an address at which a second node has responded. Only a node that joins a cluster may list such an address. */
  detectLoadBalancer(listed: ListedAddress, { id, clusterId }: Introduction): void {
    const { node } = listed.state;
    const joins = this.#self.start?.type === "join" || (this.#autoJoins && clusterId !== null);
    if (joins && listed.expectedId === null && node !== null && node.id !== id)
      this.#update(listed, { isShared: true });
  }

  /** Records a peer's response, and why it is rejected. Returns whether it is the first to be accepted at this address. */
  recordAnswer(listed: ListedAddress, other: Introduction, refusal: PeerRefusal | null): boolean {
    const { state } = listed;
    this.#update(listed, {
      state: refusal === null ? afterAcceptance(state, other) : afterRefusal(state, refusal),
      size: other.size,
      clusterId: other.clusterId,
      // Under auto-join, each survey checks for duplicates itself. Nodes that rejected each other's surveys would wait for ever.
      isDuplicate: !this.#autoJoins && refusal?.code === "one-node-at-two-addresses",
    });
    return refusal === null && state.node === null;
  }

  /** Records a rejection that came without an introduction. `clusterId` is the cluster of the node there, if known. */
  recordRefusal(listed: ListedAddress, refusal: PeerRefusal, clusterId?: string | null): void {
    this.#update(listed, {
      state: afterRefusal(listed.state, refusal),
      clusterId: clusterId ?? listed.clusterId,
    });
  }

  /** Records what a peer reports in its own RPC, if that peer was accepted at a listed address. */
  recordRpc({ id, storeId, size, clusterId }: Introduction): void {
    for (const listed of this.summary.byNodeId.get(id) ?? []) {
      if (listed.state.node?.storeId !== storeId) continue;
      this.#update(listed, { size, clusterId });
      return;
    }
  }

  /** Forgets what was discovered about the earlier member with this id, which has passed to the data directory `storeId`. */
  forgetPredecessor(id: NodeId, storeId: string): void {
    for (const listed of this.all) {
      if (idAt(listed) === id && listed.state.node?.storeId !== storeId)
        this.#update(listed, { state: afterIdReuse(listed.state) });
    }
  }

  /** Updates the list from an auto-join survey. While a node waits, its peers may lose their disks or form a cluster. */
  followPlan({ action, answers }: AutoJoinPlan): void {
    if (action !== "join") this.#setAll(this.all.filter(({ isHint }) => !isHint));
    for (const [address, { storeId, clusterId }] of answers) {
      const listed = this.at(address)!;
      this.#update(listed, {
        state: afterSurvey(listed.state, storeId),
        clusterId: listed.clusterId ?? clusterId,
      });
    }
  }

  /** Marks the addresses at which no node has answered, so that they are asked again. */
  resetUnanswered(): void {
    for (const listed of this.all) this.#update(listed, { state: afterDiscoveryElsewhere(listed.state) });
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
    const { node } = listed.state;
    if (node !== null && node.id !== other.id) {
      return refuse(
        "two-ids-at-one-address",
        `${address} was node ${node.id}, but now identifies itself as node ${other.id}`,
      );
    }
    const duplicate = this.summary.byNodeId
      .get(other.id)
      ?.find((one) => one !== listed && !one.isHint && !one.isShared);
    if (!duplicate) return null;
    return duplicate.state.node?.storeId === other.storeId
      ? refuse(
          "one-node-at-two-addresses",
          `${duplicate.address} and ${address} are the same node ${other.id}: list it once`,
        )
      : refuse(
          "duplicate-id",
          `two nodes have the ID ${other.id}, at ${duplicate.address} and ${address}: give each node a unique ID`,
        );
  }

  /** The only place that writes an entry. */
  #update(listed: ListedAddress, findings: Partial<Findings>): void {
    for (const name in findings) {
      if (findings[name as keyof Findings] === listed[name as keyof Findings]) continue;
      Object.assign(listed, findings);
      this.#setAll(this.all);
      return;
    }
  }

  #setAll(all: readonly ListedAddress[]): void {
    this.all = all;
    this.summary = summarize(all);
    this.#onChange();
  }
}

/** The id that was accepted at the address, or else the one that the peer list gives. */
export function idAt({ state, expectedId }: ListedAddress): NodeId | null {
  return state.node?.id ?? expectedId;
}

/**
 * Whether contacting this address showed that one of the two nodes has no voter slot in the other's cluster. Addresses from
 * leader hints are ignored, because another cluster may have taken over a dead member's address.
 */
export function hasNoSlot({ state, isHint }: ListedAddress): boolean {
  return state.refusal?.code === NOT_A_MEMBER && !isHint;
}

function summarize(all: readonly ListedAddress[]): ListSummary {
  const others = all.filter(({ state }) => state.type !== "self");
  return {
    others,
    isAllTried: all.every(({ state }) => state.type !== "untried"),
    size: 1 + others.filter(({ isHint }) => !isHint).length,
    hasDuplicate: all.some(({ isDuplicate }) => isDuplicate),
    namesOnlySelf: all.length > 0 && others.length === 0,
    noSlot: all.find(hasNoSlot)?.state.refusal ?? null,
    byNodeId: Map.groupBy(all, ({ state }) => state.node?.id),
  };
}

function newlyListed(address: string, expectedId: NodeId | null, state: AddressState): ListedAddress {
  return {
    address,
    expectedId,
    isHint: false,
    state,
    size: undefined,
    clusterId: null,
    isDuplicate: false,
    isShared: false,
  };
}
