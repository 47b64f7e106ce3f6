/** The response header with the ID of the node's cluster. It is empty until the node has one. */
export const CLUSTER_HEADER = "raft-cluster";

/**
 * The response header of a cluster that was restored from a backup: how long ago, in milliseconds. It is a duration, so that the
 * client's clock need not agree with the cluster's.
 */
export const RESTORED_HEADER = "raft-restored-ms";
