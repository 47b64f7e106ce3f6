import type { NodeId } from "../../../../shared/raft/types.ts";
import { Cluster } from "./cluster.ts";
import type { SettingOverrides } from "./settings.ts";
import { configurationEntry, configurationOf } from "./settings.ts";

/** Settings for a hibernating cluster whose idle timeout is shorter than its heartbeat interval. */
export const hibernating = { hibernates: true, quiesceAfterMs: 30 } as const;

/**
 * Returns a cluster whose members were all evicted while node A led term 1. The members in `running` have restarted in the
 * quiesced state.
 */
export function evicted(
  members: string,
  running = members,
  overrides: Readonly<Record<NodeId, SettingOverrides>> = {},
): Cluster {
  const cluster = new Cluster(Math.floor(members.length / 2) + 1);
  const log = [configurationEntry(1, 1, configurationOf([...members]))];
  const image = { hardState: { term: 1, votedFor: "A" }, log, leader: { id: "A", starts: 0 } };
  for (const id of members) cluster.add(id, image, { ...hibernating, ...overrides[id] }, 1);
  for (const id of members) cluster.crash(id);
  cluster.letters = [];
  for (const id of running) cluster.start(id, 1, true);
  cluster.log = [];
  return cluster;
}
