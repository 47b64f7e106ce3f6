import { quorumSize, withoutOpenSlots } from "./quorum.ts";
import type { Configuration, LogIndex } from "./types.ts";

interface StoredLog {
  readonly clusterId: string | null;
  readonly applied: LogIndex;
  /**
   * The highest index that the storage considers committed. It is at least 1 if the storage has a cluster id or a client's
   * entry.
   */
  readonly knownCommitted: LogIndex;
  readonly configurations: readonly { readonly configuration: Configuration }[];
}

/**
 * Returns the commit index with which a node starts. If no cluster id is stored, a client's entry does not prove that the
 * log's first entry is committed, because release 0.1 accepts client entries earlier. The log is kept anyway, because the
 * client's entry may have been acknowledged. The exception is a log that would shrink the quorum (`electorateOf`): two nodes
 * of a five-node peer list could then serve beside a cluster of the other three.
 */
export function commitAtStart({ clusterId, applied, knownCommitted, configurations }: StoredLog): LogIndex {
  const [first, second] = configurations;
  // A second configuration proves that the first entry is committed, because it is appended only after that commit.
  if (clusterId !== null || first === undefined || second !== undefined) return knownCommitted;
  const { configuration } = first;
  return quorumSize(withoutOpenSlots(configuration)) < quorumSize(configuration) ? applied : knownCommitted;
}
