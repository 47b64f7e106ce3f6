import type { NodeId } from "../../../../shared/raft/types.ts";
import { Cluster } from "./cluster.ts";
import type { SettingOverrides } from "./settings.ts";
import { configurationEntry, configurationOf } from "./settings.ts";

/** A hibernating cluster that becomes quiet sooner than its next heartbeat. */
export const hibernating = { hibernates: true, quiesceAfterMs: 30 } as const;

/** A led term 1, and all members have been evicted since. Those in `running` have started again, quiet. */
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
