/**
 * A restored cluster's first log index is computed from the time of the restore, at this many indexes per millisecond. No
 * cluster writes that fast, so its indexes stay below those of any later restore.
 */
const ENTRIES_PER_MS = 1000;
/**
 * An offset that keeps new indexes above those of clusters restored by release 0.2. In that release, each restore could add
 * up to 2^32 to the index. The offset covers 4,096 such restores.
 */
const ABOVE_EARLIER_RELEASES = 2 ** 44;

/** The first index of a cluster that is restored at `now`, in milliseconds since the epoch. */
export function firstIndexAt(now: number): number {
  return ABOVE_EARLIER_RELEASES + ENTRIES_PER_MS * Math.floor(now);
}

/** The inverse of `firstIndexAt`. Negative if the cluster was not restored. */
export function restoreTimeOf(firstIndex: number): number {
  return Math.floor((firstIndex - ABOVE_EARLIER_RELEASES) / ENTRIES_PER_MS);
}
