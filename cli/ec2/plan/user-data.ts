import { readFileSync } from "node:fs";
import { RaftLiteError } from "../../../shared/errors.ts";
import { packageFile } from "../../package-files.ts";
import type { PlacedNode } from "./model.ts";
import type { NodeName } from "./names.ts";
import {
  BACKUP_OWNER_FILE,
  BACKUP_TO_FILE,
  bundleKey,
  CA_FILE,
  CERTIFICATE_FILE,
  CLIENT_PORT,
  KEEP_ID_FILE,
  PEER_PORT,
  TOKEN_FILE,
} from "./names.ts";

/**
 * EC2's limit for user data, before it is encoded.
 * @internal for tests
 */
export const USER_DATA_LIMIT_BYTES = 16_384;

/** A bundle in the cluster's bucket. */
export interface BundleSource {
  readonly bucket: string;
  /** 64 hexadecimal digits. */
  readonly sha256: string;
}

/**
 * The node's settings in an instance's user data. They must not contain secrets, because every AWS user who may describe the
 * instance can read them.
 */
export interface NodeLaunch {
  readonly cluster: string;
  readonly region: string;
  readonly id: NodeName;
  readonly privateAddress: string;
  /** null if clients use the private address. */
  readonly publicAddress: string | null;
  /** The other nodes, with their private addresses. */
  readonly peers: readonly { readonly id: NodeName; readonly address: string }[];
  /** The cluster already exists, so the node joins it, or restarts as its member. */
  readonly isFounded?: boolean | undefined;
  /** Set for a node that was added to a running cluster. Copied from the cluster's record. */
  readonly joins?: PlacedNode["joins"] | undefined;
  /** The node starts with an empty volume, and may replace the old member that has the same id. It may do so only once. */
  readonly keepsId?: boolean | undefined;
  readonly volumeId: string;
  readonly bundle: BundleSource;
  /** Name of the SSM parameter that holds the cluster's secret. */
  readonly secretParameter: string;
  /** Name of the SSM parameter that holds the nodes' key and certificate. If absent, the node serves plain HTTP. */
  readonly certificateParameter?: string | undefined;
  /** Name of the SSM parameter that holds the token list. If absent, clients need no token. */
  readonly tokensParameter?: string | undefined;
  /** The S3 URL of the folder for hourly backups. */
  readonly backupFolder?: string | undefined;
  /** The account whose ownership of that folder's bucket the instance checks. */
  readonly backupOwner?: string | undefined;
  /** The S3 URL of a backup that the node restores before its first start, if its volume is empty. */
  readonly restoreFrom?: string | undefined;
}

/**
 * The `#cloud-config` of a node's instance: the node's settings, and the script that mounts the data volume and
 * installs the bundle (bundle/boot). Throws `bad-user-data` for a value that a shell or systemd would change, and
 * `user-data-too-large`.
 */
export function userData(launch: NodeLaunch): string {
  const { bundle, region } = launch;
  const boot = ["/opt/raft-lite/boot", ...installArguments(bundle, region)];
  const text = [
    "#cloud-config",
    "write_files:",
    ...file("/etc/raft-lite/node.env", "0644", environmentFile(launch)),
    ...(launch.keepsId ? file(KEEP_ID_FILE, "0644", launch.id) : []),
    ...(launch.backupOwner ? file(BACKUP_OWNER_FILE, "0644", launch.backupOwner) : []),
    ...(launch.backupFolder ? file(BACKUP_TO_FILE, "0644", plain("--backup-to", launch.backupFolder)) : []),
    ...file("/opt/raft-lite/boot", "0755", script("boot")),
    ...file("/opt/raft-lite/fetch", "0755", script("fetch")),
    "runcmd:",
    `- ${JSON.stringify(boot)}`,
    "",
  ].join("\n");
  const size = Buffer.byteLength(text);
  if (size <= USER_DATA_LIMIT_BYTES) return text;
  throw new RaftLiteError(
    "user-data-too-large",
    `the user data of node ${launch.id} is ${size} bytes, but the EC2 limit is ${USER_DATA_LIMIT_BYTES}: shorten the names in it`,
  );
}

/** The shell command that fetches a running node's current secret, tokens and certificate from SSM. It must run as root. */
export const FETCH_SECRET_LINE = "set -a && . /etc/raft-lite/node.env && /opt/raft-lite/current/fetch-secret";

/** Returns the shell command that installs and starts `bundle`. The command must run as root. Throws `bad-user-data`. */
export function installLine(bundle: BundleSource, region: string): string {
  return ["/opt/raft-lite/fetch", ...installArguments(bundle, region)].join(" ");
}

function installArguments({ bucket, sha256 }: BundleSource, region: string): string[] {
  return [plain("bucket", bucket), bundleKey(sha256), plain("sha256", sha256), plain("region", region)];
}

/** Returns the node's environment file, in a syntax that both systemd and shells accept. */
function environmentFile(launch: NodeLaunch): string {
  const { joins, isFounded = joins !== undefined, certificateParameter, tokensParameter } = launch;
  const scheme = certificateParameter ? "https" : "http";
  // Choose the URL that the node advertises. An initial node advertises its client port, because its peers have its peer
  // port in their peer lists. A node that was added later is not in those lists, so it advertises its private address and
  // peer port.
  const url = joins
    ? `${scheme}://${launch.privateAddress}:${PEER_PORT}`
    : `${scheme}://${launch.publicAddress ?? launch.privateAddress}:${CLIENT_PORT}`;
  const peers = launch.peers.map((peer) => `${peer.id}=${scheme}://${peer.address}:${PEER_PORT}`);
  const variables = Object.entries({
    RAFT_CLUSTER: launch.cluster,
    RAFT_ID: launch.id,
    RAFT_PORT: String(PEER_PORT),
    RAFT_CLIENT_PORT: String(CLIENT_PORT),
    RAFT_PEERS: peers.join(","),
    ...(isFounded && { RAFT_PEERS_FLAG: "--join" }),
    ...(joins?.replaces && { RAFT_REPLACE_FLAG: `--replace=${joins.replaces}` }),
    RAFT_ADVERTISE: url,
    RAFT_VOLUME: launch.volumeId,
    RAFT_SECRET_PARAMETER: launch.secretParameter,
    ...(certificateParameter && { RAFT_CERTIFICATE_PARAMETER: certificateParameter }),
    // The token file is not a flag in the unit, because the unit of another release could lack it and start an open node.
    // With the variable, a node whose release does not fetch the file fails to start.
    ...(tokensParameter && { RAFT_AUTH_PARAMETER: tokensParameter, RAFT_TOKEN_FILE: TOKEN_FILE }),
    ...(launch.restoreFrom && { RAFT_RESTORE_FROM: launch.restoreFrom }),
    AWS_REGION: launch.region,
  });
  const lines = variables.map(([name, value]) => `${name}=${plain(name, value)}\n`);
  if (certificateParameter) {
    lines.push(
      `RAFT_TLS_FLAGS="--tls-cert ${CERTIFICATE_FILE} --tls-key ${CERTIFICATE_FILE} --tls-ca ${CA_FILE}"\n`,
    );
  }
  return lines.join("");
}

/** Checks that a value needs no quotes, so that YAML, shells and systemd all read it unchanged. */
function plain(name: string, value: string): string {
  if (/^[A-Za-z0-9_.:/=,@%+-]+$/.test(value)) return value;
  throw new RaftLiteError(
    "bad-user-data",
    `${name}: ${JSON.stringify(value)} cannot be passed to an instance: only A-Z a-z 0-9 _ . : / = , @ % + - are allowed`,
  );
}

/** Returns a script without its comment lines, which would take a quarter of the user data. */
function script(name: "boot" | "fetch"): string {
  return readFileSync(packageFile(`cli/ec2/bundle/${name}`), "utf8").replace(/^ *# .*\n/gm, "");
}

/** One entry of `write_files`. */
function file(path: string, permissions: string, content: string): string[] {
  const lines = content.replace(/\n$/, "").split("\n");
  return [
    `- path: ${path}`,
    `  permissions: "${permissions}"`,
    "  content: |",
    ...lines.map((line) => (line === "" ? "" : `    ${line}`)),
  ];
}
