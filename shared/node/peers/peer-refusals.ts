import { RaftLiteError } from "../../errors.ts";
import { FIRST_LEVEL, KNOWN_LEVEL } from "../../raft/level.ts";
import type { NodeId } from "../../raft/types.ts";
import type { ExchangeBody } from "../ports.ts";
import { parseObject } from "../wire/fields.ts";
import type { ExchangeRequest, Introduction } from "../wire/messages.ts";

/** Why a node does not deal with another: each reason is one line that makes sense by itself. */

export interface Refusal {
  readonly code: string;
  /** One line that makes sense by itself. */
  readonly message: string;
}

/** This node's own list is wrong; it refuses every caller. */
export function wrongListRefusal(id: NodeId): Refusal {
  return refuse(
    "peer-list-wrong",
    `node ${id} lists one node at two addresses and takes no part until that is mended`,
  );
}

/** This node was given the addresses of others and reaches only itself there. */
export function onlyItselfRefusal(id: NodeId, address: string): Refusal {
  return refuse(
    "only-itself",
    `node ${id} finds only itself at the addresses of its peers (${address}) and waits: list the address of each ` +
      "other node, or none for a cluster of one",
  );
}

/** Code of the refusals of a node that was removed from the cluster. */
export const REMOVED = "removed";

export function removedRefusal(id: NodeId): Refusal {
  return refuse(REMOVED, `node ${id} was removed from the cluster`);
}

/** The node that judges others. */
interface Self {
  readonly id: NodeId;
  readonly storeId: string;
  readonly clusterId: string | null;
  /** The level of its log. */
  readonly level: number;
}

/**
 * Why the introduced node is refused; null when it is not. `knownStoreId`: of the member known under its id, if any.
 */
export function introductionRefusal(
  { id, storeId, clusterId, level }: Self,
  other: Introduction,
  address: string | null,
  knownStoreId: string | null,
): Refusal | null {
  const who = named(other, address);
  if (other.version > KNOWN_LEVEL) {
    return refuse(
      "protocol-version",
      `${who} belongs to a cluster of level ${other.version}, this release knows up to ${KNOWN_LEVEL}: upgrade this node`,
    );
  }
  if (other.id === id && other.storeId !== storeId) {
    return refuse(
      "duplicate-id",
      `another node answers as ${id}${at(address)}: give each node an id of its own`,
    );
  }
  if (clusterId !== null && other.clusterId !== null && other.clusterId !== clusterId) {
    return refuse(
      "foreign-cluster",
      `${who} belongs to cluster ${other.clusterId}, this node to ${clusterId}: check both peer lists`,
    );
  }
  if (knownStoreId !== null && knownStoreId !== other.storeId) {
    return refuse(
      "wrong-store",
      `${who} has another data directory than the node that joined as ${other.id}: it was wiped or replaced; ` +
        "bring it back with its own data, or under a new id with --join and --replace",
    );
  }
  const knownLevel = other.level ?? FIRST_LEVEL;
  // A node that looks for a cluster is told which cluster there is, at any level.
  if (knownLevel < level && other.clusterId !== null) {
    return refuse(
      "protocol-version",
      `${who} runs a release that knows up to level ${knownLevel}, this cluster is at level ${level}: upgrade it`,
    );
  }
  return null;
}

/** `size`: how many nodes this one counts; undefined while it does not know. */
export function sizeRefusal(
  size: number | undefined,
  other: Introduction,
  address: string | null,
): Refusal | null {
  if (other.size === undefined || size === undefined || other.size === size) return null;
  return refuse(
    "peer-lists-differ",
    `${named(other, address)} counts ${nodes(other.size)} by its peer list, this node ${nodes(size)}: every node must list all others`,
  );
}

/** The caller expects another data directory here: this one was wiped, or stands at the wrong address. */
export function expectedStoreRefusal(self: Introduction, { id, toStoreId }: ExchangeRequest): Refusal | null {
  if (toStoreId === undefined || toStoreId === self.storeId) return null;
  return refuse(
    "wrong-store",
    `node ${id} knows this node, ${self.id}, with another data directory: it was wiped or replaced; ` +
      "bring it back with its own data, or under a new id with --join and --replace",
  );
}

/** `expected`: the node that was called at `address`; null when the call asked which node is there. */
export function expectedIdRefusal(expected: NodeId | null, id: NodeId, address: string): Refusal | null {
  if (expected === null || id === expected) return null;
  return refuse("wrong-id", `${address} answers as node ${id}, not as node ${expected}`);
}

/** The reply from `address` was not sent by a node. */
export function unreadableRefusal(address: string, error: unknown): Refusal {
  const message = error instanceof RaftLiteError ? error.message : "its reply could not be read";
  return refuse("not-a-node", `${address} is no node of ours: ${message}`);
}

/** Why the node at `address` refuses this one, by its reply; with its cluster's id, if it names one. */
export function refusalBy(
  address: string,
  status: number,
  body: ExchangeBody,
): { readonly refusal: Refusal; readonly clusterId: string | null } {
  let code = `status-${status}`;
  let detail = `it answered with status ${status}`;
  let clusterId: string | null = null;
  try {
    const fields = parseObject(body as string);
    code = fields.textOr("code", code);
    detail = fields.textOr("detail", detail);
    if (fields.has("clusterId")) clusterId = fields.nameOrNull("clusterId");
  } catch {
    // Not the reply of a node, or one that was changed on its way: only the status is known.
  }
  return { refusal: refuse(code, `${address} refuses this node: ${detail}`), clusterId };
}

export function named({ id }: Introduction, address: string | null): string {
  return `node ${id}${at(address)}`;
}

export function refuse(code: string, message: string): Refusal {
  return { code, message };
}

function at(address: string | null): string {
  return address === null ? "" : ` at ${address}`;
}

function nodes(count: number): string {
  return count === 1 ? "1 node" : `${count} nodes`;
}
