import type { Configuration, NodeId } from "../../shared/raft/types.ts";

/** The nodes that count towards a quorum. Computed here, not by the code under test. */
export interface Electorate {
  readonly voters: readonly NodeId[];
  /** The number of voters that form a majority. Until the cluster is bootstrapped, unclaimed voter slots raise this number. */
  readonly quorum: number;
}

/** Returns the voters and quorum size for a list of voter slots. An unclaimed slot is null. */
export function electorateOfSlots(slots: readonly (NodeId | null)[]): Electorate {
  return { voters: slots.filter((id) => id !== null), quorum: Math.floor(slots.length / 2) + 1 };
}

export function electorateOf({ slots }: Configuration, isBootstrapped: boolean): Electorate {
  return electorateOfSlots(slots.map(({ id }) => id).filter((id) => id !== null || !isBootstrapped));
}

export function hasMajority({ voters, quorum }: Electorate, counts: (id: NodeId) => boolean): boolean {
  return voters.filter(counts).length >= quorum;
}

/** Whether every majority of `one` shares a node with every majority of `other` (thesis 4.1). */
export function majoritiesOverlap(one: Electorate, other: Electorate): boolean {
  return one.quorum + other.quorum > new Set([...one.voters, ...other.voters]).size;
}

/** Returns a node's role in a configuration, or null if the configuration does not mention the node. */
export function roleIn(
  configuration: Configuration | undefined,
  id: NodeId,
): "voter" | "learner" | "removed" | null {
  const isIt = (one: { readonly id: NodeId | null }) => one.id === id;
  if (configuration?.slots.some(isIt)) return "voter";
  if (configuration?.learners?.some(isIt)) return "learner";
  return configuration?.removed?.some(isIt) ? "removed" : null;
}
