import { FIRST_CLUSTER_VERSION } from "./cluster-version.ts";
import type { Configuration, Learner, Member, NodeId } from "./types.ts";

/** Helper functions for a cluster configuration. The functions that compute majorities are in quorum.ts. */

/** Builds a configuration with a fixed field order and no empty fields, so that all nodes encode it to the same bytes. */
export function makeConfiguration(parts: Configuration): Configuration {
  const {
    clusterId,
    slots,
    level = FIRST_CLUSTER_VERSION,
    stateMachineVersion = 1,
    learners = [],
    removed = [],
  } = parts;
  return {
    clusterId,
    slots,
    ...(level > FIRST_CLUSTER_VERSION && { level }),
    ...(stateMachineVersion > 1 && { stateMachineVersion }),
    ...(learners.length > 0 && { learners }),
    ...(removed.length > 0 && { removed }),
  };
}

/** The voter or learner with that id. */
export function findNode({ slots, learners }: Configuration, id: NodeId): Member | Learner | undefined {
  for (const slot of slots) if (slot.id === id) return slot as Member;
  return learners?.find((one) => one.id === id);
}

/** Returns all voters and learners. Unclaimed voter slots are omitted. */
export function nodesOf({ slots, learners = [] }: Configuration): Member[] {
  return [...slots, ...learners].filter((one): one is Member => one.id !== null);
}

/** Whether the configuration has a voter or learner with this id and this store id (the id of a data directory). */
export function hasNode(
  configuration: Configuration,
  { id, storeId }: Pick<Member, "id" | "storeId">,
): boolean {
  return findNode(configuration, id)?.storeId === storeId;
}

/** The number of removed members that had this id. A member's generation never changes. */
export function generationOf({ removed = [] }: Configuration, id: NodeId): number {
  return removed.filter((one) => one.id === id).length;
}
