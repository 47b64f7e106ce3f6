import type { RunInstancesCommandInput } from "@aws-sdk/client-ec2";
import { DEFAULT_CLUSTER_NAME, resourceNames } from "../../../../cli/ec2/plan/names.ts";
import type { FakeCloud } from "./fake-cloud.ts";
import type { Call } from "./misbehaviour.ts";

/** Restricted accounts. Each function restricts a new `FakeCloud`, and they may be combined. */

export const LAB_PROFILE = "LabInstanceProfile";

const ROLE_CHANGES = [
  "CreateRole",
  "DeleteRole",
  "PutRolePolicy",
  "DeleteRolePolicy",
  "TagRole",
  "TagInstanceProfile",
];

/**
 * An AWS Academy Learner Lab: no role may be created, Service Quotas does not answer, and `LabInstanceProfile` exists. With
 * `hidesIam`, IAM also refuses to say whether a role or profile exists.
 */
export function forbidNewRoles(
  cloud: FakeCloud,
  { hidesIam = false, cluster = DEFAULT_CLUSTER_NAME } = {},
): void {
  const { world, iam, misbehaviour } = cloud;
  world.caller = `arn:aws:sts::${world.account}:assumed-role/voclabs/student`;
  const reads = hidesIam ? ["GetRole", "GetInstanceProfile", "SimulatePrincipalPolicy"] : [];
  for (const operation of [...ROLE_CHANGES, ...reads]) misbehaviour.denied.add(`iam:${operation}`);
  misbehaviour.denied.add("service-quotas:GetServiceQuota");
  const Action = [
    "s3:GetObject",
    "s3:PutObject",
    "ssm:GetParameter",
    "ssm:UpdateInstanceInformation",
    "ssmmessages:*",
    "ec2messages:*",
  ];
  // The role may read everything, and write to any bucket. The fake nodes expand no wildcard, so the resources of
  // `cluster` are named too.
  const { bucket, secret, certificate, ca, tokens } = resourceNames(cluster, world.account, world.region);
  const parameters = [secret, certificate, ca, tokens].map((name) => `arn:aws:ssm:*:*:parameter${name}`);
  const Resource = ["*", `arn:aws:s3:::${bucket}/*`, ...parameters];
  const policy = { Version: "2012-10-17", Statement: [{ Effect: "Allow", Action, Resource }] };
  const existing = (kind: string) => ({ ...world.entity(kind, new Map()), seenFrom: -Infinity });
  const policies = new Map([["lab", JSON.stringify(policy)]]);
  iam.roles.all.set("LabRole", {
    ...existing("role"),
    name: "LabRole",
    trust: "{}",
    description: "",
    policies,
  });
  iam.profiles.set(LAB_PROFILE, { ...existing("profile"), name: LAB_PROFILE, role: "LabRole", knownFrom: 0 });
}

/** Ends a Learner Lab's session. The credentials stay valid, but a policy denies everything. Returns what starts the lab again. */
export function endLabSession({ world, misbehaviour }: FakeCloud): () => void {
  const rule = ({ service }: Call): string | null =>
    service === "sts"
      ? null
      : `with an explicit deny in an identity-based policy: arn:aws:iam::${world.account}:policy/voc-cancel-cred`;
  misbehaviour.rules.add(rule);
  return () => void misbehaviour.rules.delete(rule);
}

/** An organization that denies unencrypted volumes, and instances that do not require IMDSv2. Dry runs are judged too. */
export function demandEncryptionAndImdsV2({ misbehaviour }: FakeCloud): void {
  misbehaviour.rules.add((call) =>
    isHardened(call) ? null : "with an explicit deny in a service control policy",
  );
}

function isHardened({ operation, input }: Call): boolean {
  if (operation === "CreateVolume") return input.Encrypted === true;
  if (operation !== "RunInstances") return true;
  const { BlockDeviceMappings = [], MetadataOptions } = input as Partial<RunInstancesCommandInput>;
  return (
    MetadataOptions?.HttpTokens === "required" &&
    BlockDeviceMappings.some(({ DeviceName }) => DeviceName === "/dev/xvda") &&
    BlockDeviceMappings.every(({ Ebs }) => Ebs?.Encrypted === true)
  );
}

/** A new account, whose quota is one vCPU short of three `t3.small`. */
export function limitToFiveVcpus({ ec2 }: FakeCloud): void {
  ec2.instances.vcpuQuota = 5;
}
