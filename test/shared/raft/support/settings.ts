import type { RaftSettings } from "../../../../shared/raft/core.ts";
import { defaultLimits } from "../../../../shared/raft/core.ts";
import type { Configuration, Entry, EntryKind, NodeId } from "../../../../shared/raft/types.ts";

/** The default timings of these tests. An election timeout lasts five to ten heartbeats. */
export const timings = { heartbeatMs: 100, electionTimeoutMinMs: 500, electionTimeoutMaxMs: 1000 } as const;

export type SettingOverrides = Partial<Omit<RaftSettings, "id" | "storeId">>;

export function settingsFor(id: NodeId, overrides: SettingOverrides = {}): RaftSettings {
  const rest = { electionPriority: "normal", ...timings, ...defaultLimits } as const;
  return { id, storeId: `store-${id}`, ...rest, ...overrides };
}

/**
 * Returns a configuration of the members `ids`. Each name in `open` becomes an unclaimed voter slot, for a peer that has
 * never responded.
 */
export function configurationOf(
  ids: readonly NodeId[],
  open: readonly string[] = [],
  clusterId = "cluster",
): Configuration {
  return {
    clusterId,
    slots: [
      ...ids.map((id) => ({ id, storeId: `store-${id}`, address: `http://${id}` })),
      ...open.map((id) => ({ id: null, address: `http://${id}` })),
    ],
  };
}

/** Returns commands with the given terms, starting at index `first`. Each command's data is its own index and term. */
export function entriesOf(terms: readonly number[], first = 1): Entry[] {
  return terms.map((term, i) => entry(first + i, term));
}

export function entry(index: number, term: number, kind: EntryKind = "command", size = 100): Entry {
  return { index, term, kind, size, data: `${index}@${term}` };
}

/** The first entry of a cluster, as its first leader writes it. */
export function configurationEntry(index: number, term: number, configuration: Configuration): Entry {
  return { index, term, kind: "configuration", size: 256, configuration };
}
