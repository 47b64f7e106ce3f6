import { findNode } from "../../../raft/configuration.ts";
import { findMember } from "../../../raft/quorum.ts";
import type { Configuration, Member, NodeId } from "../../../raft/types.ts";
import type { Introduction } from "../../wire/messages.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { named, refuse } from "../identity/peer-refusals.ts";
import type { ListedAddress } from "./peer-list.ts";

/** The slots of a cluster: which node may claim an open one, and which node finds none. */

/** The error code for a node that finds no slot. */
export const NOT_A_MEMBER = "not-a-member";

export function hasOpenSlot({ slots }: Configuration): boolean {
  return slots.some(({ id }) => id === null);
}

/**
 * Whether this node and the one at a listed address have no slot in each other's cluster. A hinted address proves
 * nothing: another cluster may have got the address of a dead member.
 */
export function hasNoSlot(listed: ListedAddress | undefined): boolean {
  return listed?.problem?.code === NOT_A_MEMBER && !listed.isHint;
}

/** The first of these nodes that was found and is not a member yet. To be called while there is an open slot. */
export function claimantAmong(listed: readonly ListedAddress[], configuration: Configuration): Member | null {
  for (const { address, found, problem } of listed) {
    if (!found || problem !== null || findMember(configuration, found.id)) continue;
    // Where a member answers there is no open slot: a node that replaced it is a new member, not the missing one.
    if (configuration.slots.some((slot) => slot.id !== null && slot.address === address)) continue;
    return { ...found, address };
  }
  return null;
}

/** How the refusal begins at the node that finds no slot. The command line searches for it, and prints the line that joins. */
export function outsideText(id: NodeId): string {
  return `node ${id} is no member and takes no part`;
}

/** This node and its cluster. */
interface OwnCluster {
  readonly id: NodeId;
  readonly clusterId: string | null;
  readonly configuration: Configuration | null;
}

/** Refuses a node that seeks a cluster and has no slot in this one, or a cluster that has no slot for this node. */
export function slotRefusal(
  { id, clusterId, configuration }: OwnCluster,
  other: Introduction,
  address: string | null,
): PeerRefusal | null {
  if (clusterId === null) {
    if (!other.noPlace || configuration !== null) return null;
    return refuse(
      NOT_A_MEMBER,
      `${outsideText(id)}: the cluster of ${named(other, address)} is complete without it. Start it with --join to add it`,
    );
  }
  if (other.clusterId !== null || configuration === null || other.joins !== undefined) return null;
  if (hasOpenSlot(configuration) || findNode(configuration, other.id)) return null;
  const members = configuration.slots.map((slot) => slot.id).sort();
  return refuse(
    NOT_A_MEMBER,
    `${named(other, address)} is no member: the cluster is complete with ${members.join(", ")}. Start it with --join to add it`,
  );
}
