import type { Introduction } from "../../peers/wire/exchange.ts";
import { keepIdAdvice } from "../../protocol/released-texts.ts";
import { findNode, generationOf } from "../../raft/configuration.ts";
import { findMember, members } from "../../raft/quorum.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { refuse, removedRefusal } from "../identity/peer-refusals.ts";

export function joinRefused(id: NodeId, why: string): PeerRefusal {
  return refuse("join-refused", `node ${id} cannot join: ${why}`);
}

/** Why the cluster refuses a join request, regardless of the node's address; null if it accepts. */
export function joinRefusal(
  configuration: Configuration,
  { id, storeId, joins }: Introduction,
): PeerRefusal | null {
  const no = (why: string) => joinRefused(id, why);
  // Reject a removed node with the general join error, and not with the code `removed`. That code stops the node
  // permanently, and this removal may not be committed yet.
  if (configuration.removed?.some((one) => one.storeId === storeId)) return no(removedRefusal(id).message);
  const replaces = joins?.replaces;
  const wasRemoved = generationOf(configuration, id) > 0;
  const isTaken = findNode(configuration, id) !== undefined;
  // Only auto-join names a cluster. It may reuse a removed member's id, but never replaces a current member.
  const cluster = joins?.cluster;
  const isAutoJoin = cluster !== undefined;
  if (isAutoJoin && cluster !== configuration.clusterId) return no("it expects a different cluster");
  if (isAutoJoin && isTaken)
    return no(
      `a member already has its ID. If that member's data is lost, run: raft-lite members remove ${id}`,
    );
  const mayReuseId = replaces === id || isAutoJoin;
  if (mayReuseId && (wasRemoved || isTaken)) return null;
  if (wasRemoved) {
    const advice = `give the new one a name of its own. ${keepIdAdvice(id)}`;
    return no(`a node named ${id} was removed from this cluster; ${advice}`);
  }
  if (replaces === undefined || findMember(configuration, replaces) !== undefined) return null;
  const voters = members(configuration).map((member) => member.id);
  return no(`there is no voter ${replaces} to replace; the voters are ${voters.join(", ")}`);
}
