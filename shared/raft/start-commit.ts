import { quorumSize, withoutOpenSlots } from "./quorum.ts";
import type { Configuration, LogIndex } from "./types.ts";

interface StoredLog {
  readonly clusterId: string | null;
  readonly applied: LogIndex;
  /** The highest index that the storage takes as committed. At least 1 if the log has a cluster id or a client's entry. */
  readonly knownCommitted: LogIndex;
  readonly configurations: readonly { readonly configuration: Configuration }[];
}

/**
 * The commit index with which a node starts. A client entry in an unbound log does not prove that the founding is
 * committed, because a leader of the first release accepts such entries earlier. The log is still kept, because the
 * entry may have been acknowledged. The exception is a log that would shrink the quorum (`electorateOf`): two of five
 * listed nodes could then serve beside a cluster of the other three.
 */
export function commitAtStart({ clusterId, applied, knownCommitted, configurations }: StoredLog): LogIndex {
  const [first, second] = configurations;
  // A second configuration is made only after the first is committed.
  if (clusterId !== null || first === undefined || second !== undefined) return knownCommitted;
  const { configuration } = first;
  return quorumSize(withoutOpenSlots(configuration)) < quorumSize(configuration) ? applied : knownCommitted;
}
