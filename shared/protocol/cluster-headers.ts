/** The response header with the ID of the node's cluster. It is empty until the node has one. */
export const CLUSTER_HEADER = "raft-cluster";

/**
 * The response header of a cluster that was restored from a backup: how long ago, in milliseconds. It is a duration, so that the
 * client's clock need not agree with the cluster's.
 */
export const RESTORED_HEADER = "raft-restored-ms";

/**
 * The query parameter with the ID of the only cluster that may execute a command. A response's header would tell the client
 * too late that the nodes at its URL have been replaced. It is no header, because a proxy's CORS rules would have to list that.
 */
export const CLUSTER_PARAMETER = "cluster";
