/**
 * The newest cluster version that this release knows. Its stored field and its field on the wire are named `level`. It is a
 * set of rules for what is written to the log. A log entry raises it, once the members know the new version (membership.ts). So
 * two releases can serve side by side during an upgrade, and the older one never misreads an entry. A release keeps the
 * rules of all lower versions, for logs that were written under them.
 *
 *     1  release 0.1
 *     2  configurations that carry their cluster version, and deletions of many keys noted by their prefix; logs are compacted
 *     3  sessions, locks, transactions and flags of 64 bits; a put of what is there changes nothing
 *     4  entries before the log's start, and so snapshots and backups, may be trimmed to their live values
 *     5  a member may have the id of a removed one
 *     6  groups: calls with ids, and the deletion of the whole state; typed arguments and results of commands
 *     7  objects: an entry carries what a handler has changed, instead of the command
 *     8  keys that expire
 *
 * Cluster versions 7 and 8 both build on 6. Only an object knows 7, and only the key-value store knows 8
 * (`knowsClusterVersion`).
 */
export const KNOWN_CLUSTER_VERSION = 8;

/**
 * The highest version to which a cluster upgrades automatically. It goes higher only when an entry requires that, so a
 * cluster that uses no new feature can still be rolled back to an earlier release.
 */
export const AUTOMATIC_CLUSTER_VERSION = 6;

/** The cluster version that is assumed if a configuration or a node does not state one. */
export const FIRST_CLUSTER_VERSION = 1;

/** From this cluster version on, logs are compacted, because every member can install a snapshot. */
export const CLUSTER_VERSION_WITH_SNAPSHOTS = 2;

export const CLUSTER_VERSION_WITH_LOCKS = 3;

export const CLUSTER_VERSION_WITH_TRIMMING = 4;

export const CLUSTER_VERSION_WITH_REUSED_IDS = 5;

/** The cluster version that introduced groups. Every group's first log entry stores it, so it must never change. */
export const CLUSTER_VERSION_WITH_GROUPS = 6;

/**
 * From this cluster version on, the log entries of `defineObject` carry state changes instead of commands. Only the state
 * machine of `defineObject` supports it.
 */
export const CLUSTER_VERSION_WITH_CHANGES = 7;

/** From this cluster version on, a put may carry an expiry. Only a state machine with `Expiries` supports it. */
export const CLUSTER_VERSION_WITH_EXPIRY = 8;

/**
 * Whether a node whose highest cluster version is `known` can apply the entries of `clusterVersion`. Only an object knows
 * `CLUSTER_VERSION_WITH_CHANGES`: the store's higher cluster versions do not include it.
 */
export function knowsClusterVersion(known: number, clusterVersion: number): boolean {
  return clusterVersion === CLUSTER_VERSION_WITH_CHANGES ? clusterVersion === known : clusterVersion <= known;
}

/**
 * Whether a peer's introduction says that it supports `clusterVersion`. A store names its cluster versions above the automatic ones
 * apart.
 */
export function supportsClusterVersion(
  peer: { readonly level?: number | undefined; readonly extraLevel?: number | undefined } | undefined,
  clusterVersion: number,
): boolean {
  // Every release that may be a peer knows the automatic cluster versions.
  const all = peer?.level ?? AUTOMATIC_CLUSTER_VERSION;
  return (
    clusterVersion <= Math.max(all, AUTOMATIC_CLUSTER_VERSION) ||
    knowsClusterVersion(peer?.extraLevel ?? all, clusterVersion)
  );
}
