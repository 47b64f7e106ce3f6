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
 * Returns the commit index with which a node starts. The hard case is a log with a client's entry but no stored cluster id.
 * Its first entry may be uncommitted, because release 0.1 accepts client entries before that commit. It still counts as
 * committed, so that a competing bootstrap cannot erase an entry that may have been acknowledged.
 *
 * There is one exception. After the first commit, unclaimed voter slots no longer count (`electorateOf`). If that would
 * shrink the quorum, the commit is not assumed: two nodes of a five-node peer list could otherwise serve beside a cluster of
 * the other three.
 */
export function commitAtStart({ clusterId, applied, knownCommitted, configurations }: StoredLog): LogIndex {
  const [first, second] = configurations;
  // A second configuration proves that the first entry is committed, because it is appended only after that commit.
  if (clusterId !== null || first === undefined || second !== undefined) return knownCommitted;
  const { configuration } = first;
  return quorumSize(withoutOpenSlots(configuration)) < quorumSize(configuration) ? applied : knownCommitted;
}
