import type {
  Architecture,
  BundleName,
  ClusterRecord,
  FoundInstance,
  IngressRule,
  NodeRelease,
} from "./model.ts";
import type { NodeName, ResourceNames } from "./names.ts";
import { CLIENT_PORT, PEER_PORT } from "./names.ts";

/** A security group rule that `raft-lite ec2` creates. */
export type OwnRule = Exclude<IngressRule, { kind: "other" }>;

type NodeInstance = Pick<FoundInstance, "id" | "node">;

/** One change to AWS resources. Every step is safe to repeat after a crash. */
export type DeployStep =
  | { readonly kind: "write-record"; readonly record: ClusterRecord; readonly isNew: boolean }
  | { readonly kind: "create-secret" | "create-bucket" | "tag-bucket" }
  | { readonly kind: "write-certificate" | "delete-certificate" | "delete-ca" }
  | { readonly kind: "create-tokens" | "delete-tokens" }
  | { readonly kind: "upload-bundle"; readonly bundle: BundleName }
  | { readonly kind: "upload-node"; readonly release: NodeRelease; readonly architecture: Architecture }
  | { readonly kind: "upload-backup" | "delete-backup"; readonly sha256: string }
  | { readonly kind: "create-role" | "write-role-policy" | "create-profile" | "add-role-to-profile" }
  | { readonly kind: "create-group"; readonly vpcId: string }
  | { readonly kind: "open-port" | "close-port"; readonly rule: OwnRule }
  | { readonly kind: "create-interface" | "record-address"; readonly node: NodeName }
  | { readonly kind: "allocate-address" | "associate-address"; readonly node: NodeName }
  | { readonly kind: "release-address"; readonly allocationId: string; readonly address: string }
  | { readonly kind: "retire-volume"; readonly node: NodeName; readonly volumeId: string }
  | { readonly kind: "create-volume" | "run-instance" | "attach-volume"; readonly node: NodeName }
  | { readonly kind: "start-instance"; readonly node: NodeName; readonly instanceId: string }
  | { readonly kind: "begin-replacement"; readonly node: NodeName; readonly instanceId: string }
  | { readonly kind: "end-replacement"; readonly node: NodeName }
  | { readonly kind: "terminate-instances"; readonly instances: readonly NodeInstance[] }
  | { readonly kind: "delete-interface"; readonly interfaceId: string; readonly node: NodeName | null }
  | {
      readonly kind: "delete-volume";
      readonly volumeId: string;
      readonly node: NodeName | null;
      readonly sizeGb: number;
    }
  | { readonly kind: "delete-group"; readonly groupId: string }
  | { readonly kind: "delete-profile" | "delete-role" | "delete-bucket" | "delete-secret" | "delete-record" };

export type StepOf<Kind extends DeployStep["kind"]> = DeployStep & { readonly kind: Kind };

export interface DeployPlan {
  readonly steps: readonly DeployStep[];
  /** Warnings about differences between the existing and the requested cluster. The plan does not correct these differences. */
  readonly notes: readonly string[];
  /** Nodes whose data is lost. They cannot restart, so the plan has no steps for them. */
  readonly lost: readonly NodeName[];
}

/** A text for each kind of step: `+` makes something, `-` deletes something, `~` changes something. */
const TEXTS: { readonly [Kind in DeployStep["kind"]]: (step: StepOf<Kind>, names: ResourceNames) => string } =
  {
    "write-record": ({ isNew }, { record }) =>
      `${isNew ? "+" : "~"} cluster record (SSM parameter ${record})`,
    "create-secret": (_, { secret }) => `+ cluster secret (SSM parameter ${secret}, encrypted)`,
    "create-tokens": (_, { tokens }) => `+ token named admin (SSM parameter ${tokens}, encrypted)`,
    "write-certificate": (_, { certificate, ca }) =>
      `+ node certificate (SSM parameters ${certificate} and ${ca}, encrypted)`,
    "create-bucket": (_, { bucket }) => `+ bucket ${bucket}, private`,
    "tag-bucket": (_, { bucket }) => `~ tags of the bucket ${bucket}`,
    "upload-bundle": ({ bundle }) => `+ bundle ${bundleText(bundle)} in the bucket`,
    "upload-node": ({ release, architecture }) =>
      `+ Node ${release.version} for ${architecture} in the bucket`,
    "upload-backup": () => "+ backup in the bucket, until all nodes have its data",
    "delete-backup": () => "- backup in the bucket",
    "create-role": (_, { role }) => `+ instance role ${role}`,
    "write-role-policy": (_, { role }) =>
      `~ permissions of ${role}: own secret, own bundles, Systems Manager`,
    "create-profile": (_, { profile }) => `+ instance profile ${profile}`,
    "add-role-to-profile": (_, { profile }) => `~ role in the instance profile ${profile}`,
    "create-group": (_, { group }) => `+ security group ${group}`,
    "open-port": ({ rule }) => `+ ${ruleText(rule)}`,
    "close-port": ({ rule }) => `- ${ruleText(rule)}`,
    "create-interface": ({ node }) => `+ network interface of ${node}`,
    "record-address": ({ node }) => `~ private address of ${node} in the record`,
    "allocate-address": ({ node }) => `+ public address of ${node} (Elastic IP)`,
    "associate-address": ({ node }) => `~ public address of ${node} associated with its network interface`,
    "release-address": ({ address }) => `- public address ${address}`,
    "create-volume": ({ node }) => `+ data volume of ${node}, encrypted`,
    "retire-volume": ({ node, volumeId }) => `~ old data volume of ${node} kept, unassigned (${volumeId})`,
    "run-instance": ({ node }) => `+ instance of ${node}`,
    "start-instance": ({ node, instanceId }) => `~ stopped instance of ${node} started (${instanceId})`,
    "attach-volume": ({ node }) => `~ data volume of ${node} attached to its instance`,
    "begin-replacement": ({ node, instanceId }) => `~ ${instanceId} (${node}) marked for replacement`,
    "end-replacement": ({ node }) => `~ replacement mark of ${node} removed`,
    "terminate-instances": ({ instances }) => {
      const list = instances.map(({ id, node }) => (node === null ? id : `${id} (${node})`));
      return `- ${list.length === 1 ? "instance" : "instances"} ${list.join(", ")}`;
    },
    "delete-interface": ({ node, interfaceId }) => `- network interface${ofNode(node)} (${interfaceId})`,
    "delete-volume": ({ node, volumeId, sizeGb }) =>
      `- data volume${ofNode(node)} and all its data (${volumeId}, ${sizeGb} GB)`,
    "delete-group": ({ groupId }, { group }) => `- security group ${group} (${groupId})`,
    "delete-profile": (_, { profile }) => `- instance profile ${profile}`,
    "delete-role": (_, { role }) => `- role ${role}`,
    "delete-bucket": (_, { bucket }) => `- bucket ${bucket} with its bundles`,
    "delete-certificate": (_, { certificate }) => `- node certificate (SSM parameter ${certificate})`,
    "delete-ca": (_, { ca }) => `- cluster CA (SSM parameter ${ca})`,
    "delete-secret": (_, { secret }) => `- cluster secret (SSM parameter ${secret})`,
    "delete-tokens": (_, { tokens }) => `- client tokens (SSM parameter ${tokens})`,
    "delete-record": (_, { record }) => `- cluster record (SSM parameter ${record})`,
  };

export function stepText(step: DeployStep, names: ResourceNames): string {
  return (TEXTS[step.kind] as (step: DeployStep, names: ResourceNames) => string)(step, names);
}

/** Returns a bundle's version, its shortened hash and its Node. */
export function bundleText({ version, sha256, node }: BundleName): string {
  return `${version} (${sha256.slice(0, 12)}${node ? `, Node ${node.version}` : ""})`;
}

function ruleText(rule: OwnRule): string {
  return rule.kind === "peers"
    ? `port ${PEER_PORT} open between the nodes`
    : `port ${CLIENT_PORT} open to ${rule.cidr}`;
}

function ofNode(node: NodeName | null): string {
  return node === null ? "" : ` of ${node}`;
}
