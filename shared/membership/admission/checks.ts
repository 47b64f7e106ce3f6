import type { ExchangeRequest, Introduction } from "../../peers/wire/exchange.ts";
import {
  FIRST_CLUSTER_VERSION,
  KNOWN_CLUSTER_VERSION,
  supportsClusterVersion,
} from "../../raft/cluster-version.ts";
import { findNode, hasNode, nodesOf } from "../../raft/configuration.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { mayBePeer } from "../../release.ts";
import { outText } from "../identity/out-text.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import * as refusals from "../identity/peer-refusals.ts";
import type { IncarnationFacts, PeerHistory } from "../identity/rollback-detector.ts";

/**
 * Decides whether to accept a peer's RPC (docs/internals/bootstrap.md#admission). All functions here are pure.
 *
 * Unless `checkSurvey` answers it, an RPC goes through five steps, and the first step that returns a verdict decides.
 * `PeerAdmission.admitRpc` runs the steps (discovery/peer-admission.ts). Between them it records what the sender reports,
 * which may change the later steps' input.
 */

/** What this node knows of itself and its cluster when it checks one peer. */
export interface AdmissionFacts {
  readonly id: NodeId;
  readonly storeId: string;
  /** The id of this node's cluster, or null until the entry with that id is known to be committed. */
  readonly clusterId: string | null;
  /** The newest cluster configuration in this node's Raft log; null if the log has none. */
  readonly configuration: Configuration | null;
  /** The store ids of the members whose removal is committed. */
  readonly removedStoreIds: ReadonlySet<string>;
  /**
   * The cluster size that this node expects. Undefined if the size is not known yet, or if members have joined or left since
   * the bootstrap.
   */
  readonly size: number | undefined;
  /** This node has tried to contact every address of its peer list. */
  readonly hasTriedAllAddresses: boolean;
  readonly listsOneNodeTwice: boolean;
  /** This node is a member in a committed configuration. */
  readonly isCommittedMember: boolean;
  /** This node was started to join a cluster that existed already. */
  readonly isJoiner: boolean;
  /** This node takes over the id of an earlier member, and that change is not committed yet. */
  readonly isReusingId: boolean;
  /** The store id that this node knows under the peer's id; null if it does not know that id. */
  readonly peerStoreId: string | null;
}

export type RpcVerdict =
  /** Reject the RPC with status 403 and this reason. */
  | { readonly type: "refuse"; readonly refusal: PeerRefusal }
  /** Drop the RPC's messages, and reply only with this node's identity (its introduction). */
  | ({ readonly type: "introduce" } & IntroduceReason)
  /**
   * The sender may be a clone of a member. Hold its messages until the node at the member's known address has confirmed that
   * the sender's incarnation id is its own.
   */
  | { readonly type: "ask-back" }
  /** Pass the messages to the node's event loop. */
  | { readonly type: "deliver" };

type IntroduceReason =
  | { readonly reason: "no-slot"; readonly refusal: PeerRefusal }
  | { readonly reason: "meant-for-another" | "own-rpc" | "id-still-taken" | "sender-not-accepted" }
  | { readonly reason: "asks-for-clone" | "new-incarnation" | "no-messages" };

// ---- Before the steps: surveys ----

/**
 * Handles an RPC in which an auto-joining node only asks which cluster this node is in. A node in a cluster replies with its
 * cluster id, and records nothing about the sender. Returns null if the RPC must go through the normal admission checks
 * instead: this node has no cluster yet, the sender was removed, or another member has the sender's id.
 */
export function checkSurvey(rpc: ExchangeRequest, self: AdmissionFacts): RpcVerdict | null {
  if (self.clusterId === null || self.removedStoreIds.has(rpc.storeId)) return null;
  const member = self.configuration && findNode(self.configuration, rpc.id);
  if (member && member.storeId !== rpc.storeId) return null;
  return { type: "introduce", reason: "sender-not-accepted" };
}

// ---- Step 1: identity ----

/**
 * The identity check for an incoming RPC (admission step 1). Returns a rejection if the RPC shows that this node's data was
 * wiped (`checkOwnStore`), or if the sender fails `checkIdentity`.
 */
export function checkRequester(rpc: ExchangeRequest, self: AdmissionFacts): PeerRefusal | null {
  return checkOwnStore(rpc, self) ?? checkIdentity(rpc, self, null);
}

/**
 * Returns why the peer's identity is rejected, or null. This first admission step applies to both requests and responses.
 * `address` is where the peer responded, or null for an incoming request.
 */
export function checkIdentity(
  peer: Introduction,
  self: AdmissionFacts,
  address: string | null,
): PeerRefusal | null {
  return (
    checkOwnPeerList(self, address) ??
    checkNotRemoved(peer, self) ??
    checkOwnRelease(peer, address) ??
    checkUniqueId(peer, self, address) ??
    checkSameCluster(peer, self, address) ??
    checkPeerStore(peer, self, address) ??
    checkPeerRelease(peer, self, address) ??
    checkSameSize(peer, self, address)
  );
}

/**
 * Detects that this node's data was wiped: the sender remembers another data directory (`toStoreId`) at this address. Such
 * an RPC is rejected, unless it may be meant for another member that had this address before.
 */
function checkOwnStore(rpc: ExchangeRequest, self: AdmissionFacts): PeerRefusal | null {
  const { id, toStoreId } = rpc;
  if (toStoreId === undefined || toStoreId === self.storeId) return null;
  return mayBeForEarlierOwner(rpc, self) ? null : refusals.wipedRefusal(self.id, id);
}

/** Whether an RPC for another data directory may be meant for a node that had this address before. */
function mayBeForEarlierOwner(rpc: ExchangeRequest, self: AdmissionFacts): boolean {
  // A joining node may run at another member's old address, and its log may not have that member yet.
  if (self.isJoiner) return true;
  if (!self.isCommittedMember) return false;
  const configuration = self.configuration!;
  // Another cluster may have used this address; `checkIdentity` rejects its RPCs. But while this node's cluster has an
  // unclaimed voter slot, wiped members of the sender's cluster may have bootstrapped it.
  if (!hasOpenSlot(configuration) && checkSameCluster(rpc, self, null) !== null) return true;
  const everMembers = [...nodesOf(configuration), ...(configuration.removed ?? [])];
  return everMembers.some(({ storeId }) => storeId === rpc.toStoreId);
}

/**
 * Rejects all RPCs while this node has no cluster and its peer list names one node twice. The list's length sets the size of
 * a new cluster, so the cluster would have a voter slot that no node can fill.
 */
function checkOwnPeerList(self: AdmissionFacts, address: string | null): PeerRefusal | null {
  const isRequest = address === null;
  const isWrong = isRequest && self.clusterId === null && self.listsOneNodeTwice;
  return isWrong ? refusals.wrongListRefusal(self.id) : null;
}

function checkNotRemoved(peer: Introduction, self: AdmissionFacts): PeerRefusal | null {
  return self.removedStoreIds.has(peer.storeId) ? refusals.removedRefusal(peer.id) : null;
}

/** Rejects a peer whose release is too old, or whose cluster version is newer than this release supports. */
function checkOwnRelease(peer: Introduction, address: string | null): PeerRefusal | null {
  if (!mayBePeer(peer.release)) return refusals.oldReleaseRefusal(peer, address);
  return peer.version > KNOWN_CLUSTER_VERSION ? refusals.ownReleaseRefusal(peer, address) : null;
}

/** No other data directory may use this node's id. */
function checkUniqueId(peer: Introduction, self: AdmissionFacts, address: string | null): PeerRefusal | null {
  if (peer.id !== self.id || peer.storeId === self.storeId || isIdChangingOwner(peer, self)) return null;
  return refusals.duplicateIdRefusal(peer, address);
}

function checkSameCluster(
  peer: Introduction,
  self: AdmissionFacts,
  address: string | null,
): PeerRefusal | null {
  if (self.clusterId === null || peer.clusterId === null || peer.clusterId === self.clusterId) return null;
  return refusals.foreignClusterRefusal(peer, address, self.clusterId);
}

/**
 * Rejects a known node id that comes with a different data directory, because a wiped node has forgotten its votes and its
 * entries.
 */
function checkPeerStore(
  peer: Introduction,
  self: AdmissionFacts,
  address: string | null,
): PeerRefusal | null {
  if (self.peerStoreId === null || self.peerStoreId === peer.storeId) return null;
  return isIdChangingOwner(peer, self) ? null : refusals.wrongStoreRefusal(peer, address);
}

/**
 * Rejects a peer that does not support this cluster version. A peer without a cluster passes, so that it learns that a
 * cluster exists.
 */
function checkPeerRelease(
  peer: Introduction,
  self: AdmissionFacts,
  address: string | null,
): PeerRefusal | null {
  const clusterVersion = self.configuration?.level ?? FIRST_CLUSTER_VERSION;
  if (peer.clusterId === null || supportsClusterVersion(peer, clusterVersion)) return null;
  return refusals.peerReleaseRefusal(peer, address, clusterVersion);
}

/** Rejects a bootstrapping node that expects another cluster size, because the two nodes' quorums might not overlap. */
function checkSameSize(peer: Introduction, self: AdmissionFacts, address: string | null): PeerRefusal | null {
  if (peer.size === undefined || self.size === undefined || peer.size === self.size) return null;
  // The expected cluster size matters only for a peer that may still claim a voter slot.
  const needsNoSlot = peer.joins !== undefined || isInConfiguration(peer, self.configuration);
  if (self.clusterId !== null && needsNoSlot) return null;
  // A missing voter slot is the more useful reason, and a later check reports it.
  if (checkSlot(peer, self, address) !== null) return null;
  return refusals.sizeRefusal(peer, address, self.size);
}

/**
 * Whether the peer or this node is waiting to replace a member under the same node id. Two data directories then have one
 * id, which the identity checks must tolerate. That is safe because `checkMembership` drops the new node's messages until it
 * has been added to the cluster.
 */
function isIdChangingOwner(peer: Introduction, self: AdmissionFacts): boolean {
  return asksToReuseId(peer, self.configuration) || (peer.id === self.id && self.isReusingId);
}

// ---- Step 2: history ----

/**
 * Rejects the RPC if either node's data directory was rolled back to an older copy, or if the peer is a clone
 * (identity/rollback-detector.ts).
 */
export function checkHistory(peer: Introduction, history: PeerHistory): PeerRefusal | null {
  if (history.ownProblem !== null) return refusals.olderCopyRefusal(history.ownProblem);
  if (peer.problem !== undefined)
    return refusals.olderCopyRefusal(outText(peer.id, peer.problem, history.isInGroup));
  return peer.run !== undefined && history.cloneRuns?.includes(peer.run)
    ? refusals.cloneRefusal(peer.id)
    : null;
}

// ---- Step 3: membership ----

/**
 * Checks that the RPC comes from another node, is addressed to this node, and that its sender is or may become a member.
 * `joinRefusal` is the leader's reason to reject the sender's join request (join-checks.ts, discovery/join-requests.ts).
 */
export function checkMembership(
  rpc: ExchangeRequest,
  self: AdmissionFacts,
  joinRefusal: PeerRefusal | null,
): RpcVerdict | null {
  if (joinRefusal !== null) return { type: "refuse", refusal: joinRefusal };
  // If the cluster has no voter slot for the sender, reply with this node's identity instead of an error. The sender must
  // learn that a cluster exists, or it may bootstrap a second one.
  const refusal = checkSlot(rpc, self, null);
  if (refusal !== null) return { type: "introduce", reason: "no-slot", refusal };
  if (rpc.toStoreId !== undefined && rpc.toStoreId !== self.storeId)
    return { type: "introduce", reason: "meant-for-another" };
  if (rpc.id === self.id) return { type: "introduce", reason: "own-rpc" };
  return asksToReuseId(rpc, self.configuration) ? { type: "introduce", reason: "id-still-taken" } : null;
}

/**
 * Checks the case in which only one of the two nodes is in a cluster. Returns a rejection if the other node has no voter
 * slot in that cluster and does not ask to join.
 */
export function checkSlot(
  peer: Introduction,
  self: AdmissionFacts,
  address: string | null,
): PeerRefusal | null {
  const { id, clusterId, configuration } = self;
  if (clusterId === null)
    return peer.noPlace && configuration === null ? refusals.noOwnSlotRefusal(id, peer, address) : null;
  if (peer.clusterId !== null || configuration === null || peer.joins !== undefined) return null;
  return hasSlotFor(peer.id, configuration) ? null : refusals.noSlotRefusal(peer, address, configuration);
}

// ---- Step 4: sender ----

/** Drops the messages of a sender that is not known to be in this node's cluster. */
export function checkSender(rpc: ExchangeRequest, self: AdmissionFacts): RpcVerdict | null {
  if (acceptsMessagesOf(rpc, self)) return null;
  // Make an exception for a known member that only requests a snapshot. A new member learns the cluster id from its first
  // entries, and needs a snapshot to get them if the log is compacted.
  const asksForSnapshot = rpc.messages.every(({ type }) => type === "SnapshotRequest");
  if (self.peerStoreId === rpc.storeId && asksForSnapshot) return null;
  return { type: "introduce", reason: "sender-not-accepted" };
}

/** Whether this node accepts the messages of a peer that has passed `checkIdentity`. */
export function acceptsMessagesOf(peer: Introduction, self: AdmissionFacts): boolean {
  // A node that knows its cluster id accepts only senders with the same id. A sender without one learns it from the reply.
  if (self.clusterId !== null) return peer.clusterId === self.clusterId;
  // A node without a cluster id accepts only peers that it knows from its log or has identified at an address in its peer
  // list. It tries all addresses first, because otherwise it could join a cluster before it notices that its peer list is
  // wrong.
  return self.hasTriedAllAddresses && self.peerStoreId === peer.storeId;
}

// ---- Step 5: incarnation ----

/**
 * Keeps out messages from a clone, a second process that runs from a copy of a member's data. A known member's messages are
 * held unless its incarnation (one start of a node) is the one that last responded at the member's address.
 */
export function checkIncarnation(
  rpc: ExchangeRequest,
  self: AdmissionFacts,
  incarnation: IncarnationFacts,
): RpcVerdict {
  const { asksForClone, isKnown } = incarnation;
  if (asksForClone) return { type: "introduce", reason: "asks-for-clone" };
  if (rpc.messages.length === 0) {
    // A confirmation request (`asksFor`) does not count as new, so that it causes no request in return.
    const isNew = !isKnown && rpc.asksFor === undefined;
    return { type: "introduce", reason: isNew ? "new-incarnation" : "no-messages" };
  }
  // An unknown sender is not verified. It joined while this node was away and is not in this node's log yet, so there is no
  // address at which to verify it.
  return { type: isKnown || self.peerStoreId === null ? "deliver" : "ask-back" };
}

// ---- Questions about a configuration ----

/** Whether the peer is a voter or a learner, with this data directory. */
export function isInConfiguration(peer: Introduction, configuration: Configuration | null): boolean {
  return configuration !== null && hasNode(configuration, peer);
}

/** Whether the peer asks to join under an id that an earlier member may have had, and has not been added yet. */
export function asksToReuseId(peer: Introduction, configuration: Configuration | null): boolean {
  const { id, joins } = peer;
  return (joins?.replaces === id || joins?.cluster !== undefined) && !isInConfiguration(peer, configuration);
}

export function hasOpenSlot(configuration: Configuration | null): boolean {
  return configuration?.slots.some(({ id }) => id === null) === true;
}

/** Whether the configuration contains this node id, or an unclaimed voter slot that the node might claim. */
export function hasSlotFor(id: NodeId, configuration: Configuration): boolean {
  return hasOpenSlot(configuration) || findNode(configuration, id) !== undefined;
}
