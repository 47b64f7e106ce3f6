import type { ErrorCode } from "../../error-codes.ts";
import { RaftLiteError } from "../../errors.ts";
import type { Introduction } from "../../peers/wire/exchange.ts";
import { isDurableObjectAddress } from "../../protocol/durable-object-base.ts";
import { keepIdAdvice, nonMemberText } from "../../protocol/released-texts.ts";
import {
  CLUSTER_VERSION_WITH_EXPIRY,
  FIRST_CLUSTER_VERSION,
  KNOWN_CLUSTER_VERSION,
} from "../../raft/cluster-version.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { OLDEST_PEER, RELEASE } from "../../release.ts";
import { parseObject } from "../../replica/codec/fields.ts";
import type { ExchangeBody } from "../../replica/ports.ts";
import { plural } from "../../text/plural.ts";

/**
 * The codes and texts with which peers are rejected. admission/checks.ts says when each applies. A parameter `address` is
 * where the peer responded, or null for an incoming request.
 */

export interface PeerRefusal {
  readonly code: ErrorCode;
  /** A self-contained, one-line explanation. */
  readonly message: string;
}

/** The rejection that every sender gets while this node's own peer list is wrong. */
export function wrongListRefusal(id: NodeId): PeerRefusal {
  return refuse(
    "peer-list-wrong",
    `node ${id} lists the same node at two addresses, and cannot participate until its peer list is fixed`,
  );
}

/** The error for a node whose listed peer addresses all lead back to itself. */
export function onlyItselfRefusal(id: NodeId, address: string): PeerRefusal {
  return refuse(
    "only-itself",
    `node ${id} is waiting because its peer list points only to itself (${address}): list the address of each ` +
      "other node, or none for a cluster of one",
  );
}

/** Code of the refusals of a node that was removed from the cluster. */
export const REMOVED = "removed";

export const FOREIGN_CLUSTER = "foreign-cluster";

export function removedRefusal(id: NodeId): PeerRefusal {
  return refuse(REMOVED, `node ${id} was removed from the cluster`);
}

export function ownReleaseRefusal(peer: Introduction, address: string | null): PeerRefusal {
  return refuse(
    "protocol-version",
    `${named(peer, address)} belongs to a cluster at level ${peer.version}, but this release supports only up to level ${KNOWN_CLUSTER_VERSION}: upgrade this node`,
  );
}

export function oldReleaseRefusal(peer: Introduction, address: string | null): PeerRefusal {
  return refuse(
    "protocol-version",
    `${named(peer, address)} runs release ${peer.release ?? "0.3 or older"}, but ${RELEASE} works only beside ${OLDEST_PEER} or later: ` +
      "stop all nodes, install the new release on each, and start them again. Their data is kept",
  );
}

export function peerReleaseRefusal(
  peer: Introduction,
  address: string | null,
  clusterVersion: number,
): PeerRefusal {
  if (clusterVersion === CLUSTER_VERSION_WITH_EXPIRY)
    return refuse(
      "protocol-version",
      `${named(peer, address)} runs a program that cannot expire keys, but this cluster is at level ${clusterVersion}: run the key-value store there, or a subclass of it`,
    );
  return refuse(
    "protocol-version",
    `${named(peer, address)} runs a release that supports only up to level ${peer.level ?? FIRST_CLUSTER_VERSION}, but this cluster is at level ${clusterVersion}: upgrade it`,
  );
}

export function duplicateIdRefusal({ id }: Introduction, address: string | null): PeerRefusal {
  return refuse("duplicate-id", `another node has the ID ${id}${at(address)}: give each node a unique ID`);
}

export function foreignClusterRefusal(
  peer: Introduction,
  address: string | null,
  clusterId: string,
): PeerRefusal {
  return refuse(
    FOREIGN_CLUSTER,
    `${named(peer, address)} belongs to cluster ${peer.clusterId}, but this node belongs to ${clusterId}: check both peer lists`,
  );
}

export function sizeRefusal(peer: Introduction, address: string | null, size: number): PeerRefusal {
  return refuse(
    "peer-lists-differ",
    `${named(peer, address)} expects ${plural(peer.size!, "node")}, but this node expects ${plural(size, "node")}: every node must list all the others`,
  );
}

export function olderCopyRefusal(message: string): PeerRefusal {
  return refuse("older-copy", message);
}

export function cloneRefusal(id: NodeId): PeerRefusal {
  return refuse(
    "runs-twice",
    `node ${id} runs twice, from copies of the same data directory: the process at its listed address continues, ` +
      "and the other one is excluded; stop it",
  );
}

/** The error code for a non-member when the cluster has no unclaimed voter slot for it. */
export const NOT_A_MEMBER = "not-a-member";

export function noOwnSlotRefusal(id: NodeId, peer: Introduction, address: string | null): PeerRefusal {
  return refuse(
    NOT_A_MEMBER,
    `${nonMemberText(id)}: the cluster of ${named(peer, address)} was formed without it. Start it with --join to add it`,
  );
}

export function noSlotRefusal(
  peer: Introduction,
  address: string | null,
  { slots }: Configuration,
): PeerRefusal {
  const members = slots.map((slot) => slot.id).sort();
  return refuse(
    NOT_A_MEMBER,
    `${named(peer, address)} is not a member: the cluster consists of ${members.join(", ")}. Start it with --join to add it`,
  );
}

export function wrongStoreRefusal(peer: Introduction, address: string | null): PeerRefusal {
  return refuse(
    "wrong-store",
    `${named(peer, address)} has a different data directory from the node that joined as ${peer.id}: ${wipedText(peer.id)}`,
  );
}

/** The rejection of an RPC whose `sender` expects another data directory under this node's id. */
export function wipedRefusal(id: NodeId, sender: NodeId): PeerRefusal {
  return refuse(
    "wrong-store",
    `node ${sender} has seen this node, ${id}, with a different data directory: ${wipedText(id)}`,
  );
}

function wipedText(id: NodeId): string {
  return `it was wiped or replaced; restart it with its original data, or under a new id with --join and --replace. ${keepIdAdvice(id)}`;
}

/** Returns a rejection if another node than `expected` responded at `address`. `expected` is null for a discovery request. */
export function expectedIdRefusal(expected: NodeId | null, id: NodeId, address: string): PeerRefusal | null {
  if (expected === null || id === expected) return null;
  return refuse("wrong-id", `${address} identifies itself as node ${id}, not as node ${expected}`);
}

/** The error for a reply from `address` that does not come from a Raft Lite node. */
export function unreadableRefusal(address: string, error: unknown): PeerRefusal {
  const message = error instanceof RaftLiteError ? error.message : "its reply could not be read";
  return refuse("not-a-node", `${address} is not a Raft Lite node: ${message}`);
}

/**
 * Parses the reply with which the node at `address` rejected this node. Returns the reason and that node's cluster id, if
 * given.
 */
export function refusalBy(
  address: string,
  status: number,
  body: ExchangeBody,
): { readonly refusal: PeerRefusal; readonly clusterId: string | null } {
  let code: ErrorCode = `status-${status}`;
  let detail = `it responded with status ${status}`;
  let clusterId: string | null = null;
  try {
    const fields = parseObject(body as string);
    code = fields.textOr("code", code) as ErrorCode;
    detail = fields.textOr("detail", detail);
    if (fields.has("clusterId")) clusterId = fields.nameOrNull("clusterId");
  } catch {
    // The body is not from a node, or was changed in transit, so only the status is known.
  }
  return { refusal: refuse(code, `${address} refuses this node: ${detail}`), clusterId };
}

function named({ id }: Introduction, address: string | null): string {
  return `node ${id}${at(address)}`;
}

export function refuse(code: ErrorCode, message: string): PeerRefusal {
  return { code, message };
}

function at(address: string | null): string {
  return address === null || isDurableObjectAddress(address) ? "" : ` at ${address}`;
}
