import { usageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { commandLine } from "../../support/terminal/shell-text.ts";

/**
 * The tag with the cluster's name, on each of its resources. Resources are found by their tags, so there is no local state
 * file.
 */
export const CLUSTER_TAG = "raft-cluster";
/** The tag with a node's id, on each resource of that node. */
export const NODE_TAG = "raft-id";
/**
 * The tag on a node's network interface that counts the node's instances so far. The count gives each launch a new
 * idempotency token for `RunInstances`. For a reused token AWS would return the old instance, even if it is terminated.
 */
export const GENERATION_TAG = "raft-generation";
/**
 * The tag that marks a replacement. On a network interface, it holds the instance to terminate while the replacement is in
 * progress. On a data volume, it holds the id of the replaced node that owned the volume.
 */
export const REPLACED_TAG = "raft-replaced";
/** On an instance: SHA-256 of the bundle that it runs. */
export const BUNDLE_TAG = "raft-bundle";

/** A node's id: a letter, followed by a number (A1) once all letters have been used. */
export type NodeName = string;
/** The ids of a cluster's initial nodes. */
export const NODE_IDS: readonly NodeName[] = ["A", "B", "C", "D", "E"];

const LETTERS = 26;

export function isNodeId(text: unknown): text is NodeName {
  return typeof text === "string" && /^[A-Z]([1-9]\d{0,3})?$/.test(text);
}

/** Returns an id's position in the sequence A … Z, A1, B1 … A new node ranks higher than all earlier nodes. */
export function rankOf(id: NodeName): number {
  return Number(id.slice(1)) * LETTERS + id.charCodeAt(0) - "A".charCodeAt(0);
}

/**
 * Returns an id that the cluster has never used, because a cluster rejects the ids of removed nodes. The id after the
 * highest of `ids` is unused, since each removed node was replaced by one with a higher id.
 */
export function nextNodeId(ids: readonly NodeName[]): NodeName {
  const next = Math.max(...ids.map(rankOf)) + 1;
  const round = Math.floor(next / LETTERS);
  return String.fromCharCode("A".charCodeAt(0) + (next % LETTERS)) + (round === 0 ? "" : round);
}

export const DEFAULT_CLUSTER_NAME = "raft-lite";

/** The port for clients, which is open to the operator's address. */
export const CLIENT_PORT = 8000;
/** The port for RPCs between nodes, which is open only within the security group. */
export const PEER_PORT = 7000;

/** Where bundle/fetch-secret puts the nodes' key and certificate, and the CA's certificate. */
export const CERTIFICATE_FILE = "/run/raft-lite/certificate";
export const CA_FILE = "/run/raft-lite/ca.pem";
/** Where it puts the cluster's secret and the token list. */
export const SECRET_FILE = "/run/raft-lite/secret";
export const TOKEN_FILE = "/run/raft-lite/tokens";

/** The file that names the S3 folder for bundle/backup. An instance without it takes no backups. */
export const BACKUP_TO_FILE = "/etc/raft-lite/backup-to";
/** The file that names the account whose ownership of the bucket bundle/backup checks. It may be empty or missing. */
export const BACKUP_OWNER_FILE = "/etc/raft-lite/backup-owner";
/** The value of `--backup-to` that turns backups off. It is never stored. */
export const NO_BACKUPS = "none";

/**
 * While this marker file exists, the instance's node may replace the old member that has the same id. The file is in the
 * systemd unit's StateDirectory.
 */
export const KEEP_ID_FILE = "/var/lib/raft-lite-requests/keep-id";

/** Builds a `raft-lite ec2` shell command, like `ec2Line` with the cluster and region filled in. */
export type Ec2Line = (words: string) => string;

/**
 * Returns a command line for the user to run. It includes the cluster's name and region, so that it cannot act on another
 * cluster.
 */
export function ec2Line(words: string, cluster: string, region: string, program = commandLine([])): string {
  const name = cluster === DEFAULT_CLUSTER_NAME ? "" : ` --name ${cluster}`;
  return `${program} ec2 ${words}${name} --region ${region}`;
}

/**
 * The cluster's name must fit in an S3 bucket name of 63 characters, along with `raft-lite-`, the account id (12) and the
 * region (up to 14).
 */
const MAX_NAME_LENGTH = 24;

/** The names of a cluster's AWS resources. */
export type ResourceNames = Readonly<ReturnType<typeof resourceNames>>;

/** Checks a cluster's name. Throws a usage error. */
export function readClusterName(text: string): string {
  if (/^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/.test(text) && text.length <= MAX_NAME_LENGTH) return text;
  throw usageError(
    `--name: "${text}" is not a valid cluster name: use at most ${MAX_NAME_LENGTH} characters (a-z, 0-9 and hyphens between them)`,
  );
}

/**
 * Returns the names of a cluster's resources. IAM names include the region, because IAM is global. The bucket's name also
 * includes the account, because all accounts share S3's names.
 */
export function resourceNames(cluster: string, account: string, region: string) {
  const own = `raft-lite-${cluster}`;
  return {
    group: own,
    role: `${own}-${region}`,
    profile: `${own}-${region}`,
    policy: "node",
    bucket: `${own}-${account}-${region}`,
    // The rest are SSM parameters.
    record: `/raft-lite/${cluster}/cluster`,
    secret: `/raft-lite/${cluster}/secret`,
    /** The CA's key and certificate. Instances cannot read it. */
    ca: `/raft-lite/${cluster}/ca`,
    /** The nodes' key and certificate, and the CA's certificate. */
    certificate: `/raft-lite/${cluster}/certificate`,
    /** The token list of a cluster with tokens. */
    tokens: `/raft-lite/${cluster}/tokens`,
  };
}

/**
 * Returns the S3 URL of the folder for a cluster's backups, or undefined if it takes none. The uid keeps a new, empty cluster
 * from overwriting the backups of an earlier one with the same name.
 */
export function backupFolder(
  cluster: string,
  { backupTo, uid }: { readonly backupTo?: string; readonly uid: string },
): string | undefined {
  return backupTo && `${backupTo}/${cluster}-${uid}`;
}

export function bundleKey(sha256: string): string {
  return `bundles/${sha256}.tar.gz`;
}

/** How the key of an uploaded backup begins. It is among the bundles, so that the policies for those cover it. */
export const BACKUP_KEY_PREFIX = "bundles/backup-";

/** Returns the error for a resource that has one of the cluster's names, but not the cluster's tag. */
export function nameTaken(resource: string): RaftLiteError {
  return new RaftLiteError(
    "name-taken",
    `${resource} already exists and does not belong to this cluster: choose another --name, or remove it`,
  );
}
