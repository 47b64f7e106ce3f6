import { MEMBER_IDS } from "../../shared/groups/defaults.ts";
import { makeConfiguration } from "../../shared/raft/configuration.ts";
import { LEVEL_WITH_GROUPS } from "../../shared/raft/level.ts";
import type { Configuration, NodeId } from "../../shared/raft/types.ts";

/** The first entry of a group, as worker/groups/places.ts makes it. */
export function foundingOf(addressOf: (id: NodeId) => string): Configuration {
  return makeConfiguration({
    clusterId: "0".repeat(32),
    slots: MEMBER_IDS.map((id) => ({ id, storeId: id.toLowerCase().repeat(32), address: addressOf(id) })),
    level: LEVEL_WITH_GROUPS,
  });
}
