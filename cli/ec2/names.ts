import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { commandLine } from "../support/shell-text.ts";

/** On every resource of a cluster: the cluster's name. The tags are the state: no local file holds any. */
export const CLUSTER_TAG = "raft-cluster";
/** On the resources of one node: the node's id. */
export const NODE_TAG = "raft-id";
/**
 * On a node's network interface: how many instances the node has been given. The number is part of the token of
 * `RunInstances`, which answers a known token with the instance that was made for it, even a terminated one.
 */
export const GENERATION_TAG = "raft-generation";
/**
 * On a node's network interface, while the node is being replaced: the instance to be terminated. On a data volume: the
 * node that it belonged to, which was replaced.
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

/** The order in which ids are given: a new node has a higher one than all nodes before it. */
export function rankOf(id: NodeName): number {
  return Number(id.slice(1)) * LETTERS + id.charCodeAt(0) - "A".charCodeAt(0);
}

/**
 * Returns the id after the highest of `ids`. That id has never been used, because a replacement node always gets a higher id
 * than all earlier nodes. A cluster rejects the ids of removed nodes.
 */
export function nextNodeId(ids: readonly NodeName[]): NodeName {
  const next = Math.max(...ids.map(rankOf)) + 1;
  const round = Math.floor(next / LETTERS);
  return String.fromCharCode("A".charCodeAt(0) + (next % LETTERS)) + (round === 0 ? "" : round);
}

export const DEFAULT_CLUSTER_NAME = "raft-lite";

/** Clients' routes, open to the operator's address. */
export const CLIENT_PORT = 8000;
/** The nodes' own routes, open within the security group. */
export const PEER_PORT = 7000;

/** Where bundle/fetch-secret puts the nodes' key and certificate, and the CA's certificate. */
export const CERTIFICATE_FILE = "/run/raft-lite/certificate";
export const CA_FILE = "/run/raft-lite/ca.pem";

/**
 * While this marker file exists, the instance's node replaces the old member with its id. The file is in the unit's
 * StateDirectory.
 */
export const KEEP_ID_FILE = "/var/lib/raft-lite-requests/keep-id";

/** `ec2Line` for one cluster. */
export type Ec2Line = (words: string) => string;

/**
 * Returns a command line for the user to run. It includes the cluster's name and region, so that it cannot act on another
 * cluster.
 */
export function ec2Line(words: string, cluster: string, region: string, program = commandLine([])): string {
  const name = cluster === DEFAULT_CLUSTER_NAME ? "" : ` --name ${cluster}`;
  return `${program} ec2 ${words}${name} --region ${region}`;
}

/** A bucket's name has at most 63 characters: `raft-lite-`, this name, 12 of the account, up to 14 of the region. */
const MAX_NAME_LENGTH = 24;

/** The names of a cluster's AWS resources. */
export type ResourceNames = Readonly<ReturnType<typeof resourceNames>>;

/** Checks a cluster's name. Throws a usage error. */
export function readClusterName(text: string): string {
  if (/^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/.test(text) && text.length <= MAX_NAME_LENGTH) return text;
  throw usageError(
    `--name: "${text}" is not a cluster's name: a-z, 0-9 and hyphens between them, at most ${MAX_NAME_LENGTH}`,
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
  };
}

export function bundleKey(sha256: string): string {
  return `bundles/${sha256}.tar.gz`;
}

/** Returns the error for a resource that has one of the cluster's names, but not the cluster's tag. */
export function nameTaken(resource: string): RaftLiteError {
  return new RaftLiteError(
    "name-taken",
    `${resource} exists and does not belong to this cluster: choose another --name, or remove it`,
  );
}
