import { MEMBER_IDS } from "../../shared/groups/defaults.ts";
import { CLUSTER_VERSION_WITH_GROUPS } from "../../shared/raft/cluster-version.ts";
import { makeConfiguration } from "../../shared/raft/configuration.ts";
import type { Configuration, NodeId } from "../../shared/raft/types.ts";

/** Returns the configuration in a Raft group's first log entry, built as in worker/groups/places.ts. */
export function bootstrapConfiguration(addressOf: (id: NodeId) => string): Configuration {
  return makeConfiguration({
    clusterId: "0".repeat(32),
    slots: MEMBER_IDS.map((id) => ({ id, storeId: id.toLowerCase().repeat(32), address: addressOf(id) })),
    level: CLUSTER_VERSION_WITH_GROUPS,
  });
}
