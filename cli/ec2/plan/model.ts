import type { InstanceStateName } from "@aws-sdk/client-ec2";
import type { RaftLiteError } from "../../../shared/errors.ts";
import type { NodeName } from "./names.ts";

/** A processor architecture of instances, by the name that Node's downloads use. */
export type Architecture = "x64" | "arm64";

/**
 * An official release of Node, with the SHA-256 of each tarball. The bucket holds both tarballs, because
 * `replace --instance-type` can change a node's architecture.
 */
export interface NodeRelease {
  /** Such as "26.15.1". */
  readonly version: string;
  readonly sha256: Readonly<Record<Architecture, string>>;
}

/** Identifies a bundle: the release archive that instances install. It is stored in S3 under its hash. */
export interface BundleName {
  /** The file's SHA-256, as 64 hexadecimal digits. */
  readonly sha256: string;
  /** The package's version, for display. */
  readonly version: string;
  /** The Node that the bundle installs. Absent up to 0.13, whose bundles install Amazon's Node 24. */
  readonly node?: NodeRelease;
}

/** The release that instances get: one .tar.gz with the node's command line and its installer. */
export interface Bundle extends BundleName {
  readonly bytes: Uint8Array;
}

/**
 * A node's subnet and availability zone. They never change, because a network interface and a volume cannot move to another
 * zone.
 */
export interface PlacedNode {
  readonly id: NodeName;
  readonly subnetId: string;
  readonly zone: string;
  /**
   * The IP address of the node's network interface, or null until that is created. The other nodes are configured with this
   * address, so a new interface must reuse it.
   */
  readonly privateAddress: string | null;
  /** Set for a node that was added to a running cluster, and for all nodes of a restored one. `replaces`: the member that it replaces, or null. */
  readonly joins?: { readonly replaces: NodeName | null };
  /** Set once `replace --keep-id` was run for this node. */
  readonly rejoin?: Rejoin;
}

/**
 * The progress of a node's last `replace --keep-id`. `count` is the number of such replacements of the node. It is part of
 * the new volume's idempotency token, because AWS would return the old volume for a known token.
 */
export type Rejoin = { readonly count: number } & (
  | /** The node has no data: its new volume is attached only after this stage. */
  { readonly stage: "asked"; readonly oldInstance: string | null; readonly oldVolumes: readonly string[] }
  /** `instance` has been launched, and is the only instance that was told to replace the old member. */
  | { readonly stage: "launched"; readonly instance: string }
  /** The new node was seen as a voter. */
  | { readonly stage: "done" }
);

/**
 * The desired state of a cluster. The first `up` stores it in an SSM parameter, the cluster's record. So a later `up` uses
 * the same values, even on another machine and without flags.
 */
export interface ClusterRecord {
  /** 2 if the cluster has tokens or backups. Releases up to 0.8 refuse that format, and would launch instances without them. */
  readonly format: 1 | 2;
  /**
   * A random id that is part of every idempotency token, so that a new cluster with the same name does not reuse an earlier
   * cluster's tokens.
   */
  readonly uid: string;
  readonly vpcId: string;
  readonly nodes: readonly PlacedNode[];
  /**
   * Set once all nodes have been seen as members. A node launched after that joins this cluster, and never bootstraps a new
   * one.
   */
  readonly isFounded?: boolean;
  readonly instanceType: string;
  readonly dataGb: number;
  /** No Elastic IPs: clients come from within the VPC, or through a tunnel. A subnet may still assign public addresses. */
  readonly isPrivate: boolean;
  /** The existing instance profile of `--instance-profile`. The cluster then has no role, and never changes IAM. */
  readonly instanceProfile?: string;
  /** Whether the client port and the peer port use TLS. Absent in clusters that an earlier version created. */
  readonly hasTls?: boolean;
  /** Whether clients need a token. */
  readonly hasTokens?: boolean;
  /** `s3://BUCKET/PREFIX` for the hourly backups, without a final slash. */
  readonly backupTo?: string;
  /** The account that must own the bucket of `backupTo`. Absent if that was set before 0.13: any owner is then accepted. */
  readonly backupAccount?: string;
  /**
   * Set if `up --restore` created the cluster: the backup's SHA-256, and the node that restores it. The other nodes join that
   * one. The restore is over once `isFounded` is set.
   */
  readonly restore?: { readonly sha256: string; readonly node: NodeName };
  /** The bundle that all nodes should run. */
  readonly bundle: BundleName;
  /** What the nodes ran before the last update. */
  readonly previousBundle: BundleName | null;
  /** The last update was a rollback, so a second rollback changes nothing. */
  readonly isRolledBack: boolean;
  /** ISO 8601. */
  readonly createdAt: string;
}

/** A rule of the security group that admits traffic. */
export type IngressRule =
  | { readonly kind: "peers" }
  | { readonly kind: "clients"; readonly cidr: string }
  /** Any rule that this program did not make: it stays, and is reported to the user. */
  | {
      readonly kind: "other";
      readonly text: string;
      /** The IPv4 block that the rule admits, if its ports include the client port. */
      readonly clientCidr?: string;
    };

export interface FoundGroup {
  readonly id: string;
  readonly rules: readonly IngressRule[];
}

export interface FoundInterface {
  readonly id: string;
  readonly node: NodeName | null;
  readonly zone: string;
  readonly privateAddress: string;
  readonly instanceId: string | null;
  /** How many instances the node has been given; 0 before the first. */
  readonly generation: number;
  /** The id of the instance that is being replaced, or null if no replacement is in progress. */
  readonly replaced: string | null;
}

export interface FoundVolume {
  readonly id: string;
  readonly node: NodeName | null;
  readonly zone: string;
  readonly sizeGb: number;
  readonly instanceId: string | null;
}

export interface FoundAddress {
  readonly allocationId: string;
  readonly node: NodeName | null;
  readonly address: string;
  readonly interfaceId: string | null;
  readonly associationId: string | null;
}

export interface FoundInstance {
  readonly id: string;
  readonly node: NodeName | null;
  readonly state: InstanceStateName;
  readonly instanceType: string;
  /** The SHA-256 of the release archive that the instance runs. */
  readonly bundle: string | null;
  /** ISO 8601. */
  readonly launchedAt: string | null;
  /** An Elastic IP, or an address that the subnet has assigned. */
  readonly hasPublicAddress?: boolean;
}

export interface FoundTls {
  /** The CA's certificate, as PEM. */
  readonly ca: string | null;
  /**
   * The hosts that the nodes' certificate names, or null if there is no certificate. The list is empty if `ca` has not
   * signed the certificate or the nodes have not fetched it, so that `ec2 up` issues a new one.
   */
  readonly hosts: readonly string[] | null;
  /** The expiry date of the nodes' certificate, if it is due for renewal. */
  readonly endsOn?: string;
}

/** A cluster's resources, as found in AWS. Terminated instances are left out, although AWS lists them for an hour. */
export interface FoundResources {
  readonly record: ClusterRecord | null;
  readonly hasSecret: boolean;
  /** The text of the token list, with its secrets. It outlives the record while data volumes are kept. */
  readonly tokens?: string;
  /** Absent if the record describes a cluster without TLS. */
  readonly tls?: FoundTls;
  readonly bucket: {
    /** The SHA-256 of each bundle and of each tarball of Node. */
    readonly bundles: readonly string[];
    /** Whether it holds the backup of `up --restore`. */
    readonly hasBackup?: boolean;
    readonly isTagged: boolean;
  } | null;
  readonly role: { readonly policy: string | null } | null;
  readonly profile: { readonly hasRole: boolean } | null;
  /** Set if IAM refused to say whether the role and the profile exist. Only a plan that needs to know throws it. */
  readonly iamRefusal?: RaftLiteError;
  readonly group: FoundGroup | null;
  readonly interfaces: readonly FoundInterface[];
  readonly volumes: readonly FoundVolume[];
  readonly addresses: readonly FoundAddress[];
  readonly instances: readonly FoundInstance[];
  /** Descriptions of name conflicts: resources that have one of the cluster's names, but not its tag. */
  readonly foreign: readonly string[];
}

/** The resources of a cluster that has a record. */
export interface DeployedCluster extends FoundResources {
  readonly record: ClusterRecord;
}
