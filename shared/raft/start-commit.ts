import { quorumSize, withoutOpenSlots } from "./quorum.ts";
import type { Configuration, LogIndex } from "./types.ts";

interface StoredLog {
  readonly clusterId: string | null;
  readonly applied: LogIndex;
  /** At least 1 if the log is bound to a cluster, or holds a client's entry. */
  readonly knownCommitted: LogIndex;
  readonly configurations: readonly { readonly configuration: Configuration }[];
}

/**
 * The commit index with which a node starts. A client's entry in an unbound log does not prove the founding: a leader of the
 * first release takes such entries sooner. The log is kept all the same, as the entry may have been acknowledged, unless that
 * would make a majority smaller (`electorateOf`). Two of five listed nodes could then serve beside a cluster of the other three.
 */
export function commitAtStart({ clusterId, applied, knownCommitted, configurations }: StoredLog): LogIndex {
  const [first, second] = configurations;
  // A second configuration is made only after the first is committed.
  if (clusterId !== null || first === undefined || second !== undefined) return knownCommitted;
  const { configuration } = first;
  return quorumSize(withoutOpenSlots(configuration)) < quorumSize(configuration) ? applied : knownCommitted;
}
