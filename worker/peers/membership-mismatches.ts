import type { NodeStatus } from "../../shared/health/status.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import type { ConfiguredNode } from "../config/config.ts";
import type { Addresses } from "./addresses.ts";

/** A node that is in RAFT_NODES and not in the log, or the other way round; `message` is one line. */
export interface Disagreement {
  readonly id: NodeId;
  readonly address: string | null;
  readonly message: string;
}

/**
 * Returns the differences between RAFT_NODES and the members in the log, which takes precedence. The result is empty before
 * the cluster is bootstrapped, and while a voter slot is still unclaimed. `raft` is the status of the member `self`.
 */
export function membershipMismatches(
  nodes: readonly ConfiguredNode[],
  addresses: Addresses,
  self: NodeId,
  raft: Pick<NodeStatus["raft"], "clusterId" | "address" | "peers">,
): Disagreement[] {
  const members = [{ id: self, address: raft.address }, ...raft.peers];
  const ids = members.map(({ id }) => id);
  if (raft.clusterId === null || ids.includes(null)) return [];
  const missing = members.flatMap(({ id, address }): Disagreement[] => {
    if (id === null || nodes.some((node) => node.id === id)) return [];
    const entry = `${id}=${addresses.nodeIdAt(address) === null ? address : "do"}`;
    const message = `RAFT_NODES omits node ${id} at ${address}, which is still a member: add it back with ${entry}`;
    return [{ id, address, message }];
  });
  const names = ids.sort().join(", ");
  const surplus = nodes.flatMap(({ id, url }): Disagreement[] => {
    if (ids.includes(id)) return [];
    const how =
      url === null ? "it will join automatically, unless it was removed" : "start it with --join to add it";
    const message = `RAFT_NODES lists node ${id}, which is not a member: ${how}; the members are ${names}`;
    return [{ id, address: url, message }];
  });
  return [...missing, ...surplus];
}
