import type { Filter, Subnet } from "@aws-sdk/client-ec2";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { PlacedNode } from "../plan/model.ts";
import type { SubnetChoice } from "../plan/placement.ts";
import type { Account } from "./account.ts";

export interface VpcChoice {
  readonly vpcId: string;
  readonly subnets: readonly SubnetChoice[];
}

/**
 * Returns the subnets for the nodes: the given ones, or those of the region's default VPC. Throws a one-line error if there
 * are none, or if they belong to several VPCs.
 */
export async function findNetwork(account: Account, given: readonly string[]): Promise<VpcChoice> {
  if (given.length > 0) return givenNetwork(account, given);
  const { Vpcs = [] } = await account.ec2.describeVpcs({
    Filters: [{ Name: "is-default", Values: ["true"] }],
  });
  const vpcId = Vpcs[0]?.VpcId;
  if (vpcId === undefined) {
    throw new RaftLiteError(
      "no-default-network",
      `the account has no default VPC in ${account.region}: pass --subnets with subnets in three zones, ` +
        `or create a default VPC with "aws ec2 create-default-vpc --region ${account.region}"`,
    );
  }
  const subnets = await findSubnets(account, [
    { Name: "vpc-id", Values: [vpcId] },
    { Name: "default-for-az", Values: ["true"] },
  ]);
  return { vpcId, subnets: subnets.map(choiceOf) };
}

async function givenNetwork(account: Account, given: readonly string[]): Promise<VpcChoice> {
  const subnets = await findSubnets(account, [{ Name: "subnet-id", Values: [...given] }]);
  const missing = given.filter((id) => !subnets.some(({ SubnetId }) => SubnetId === id));
  if (missing.length > 0) {
    throw new RaftLiteError(
      "subnet-unknown",
      `subnet ${missing.join(", ")} not found in ${account.region}: ` +
        `"aws ec2 describe-subnets --region ${account.region}" lists the available subnets`,
    );
  }
  const vpcs = new Set(subnets.map(({ VpcId = "" }) => VpcId));
  const [vpcId = ""] = vpcs;
  if (vpcs.size === 1) return { vpcId, subnets: subnets.map(choiceOf) };
  throw new RaftLiteError(
    "subnets-apart",
    `--subnets: the subnets are in ${vpcs.size} VPCs (${[...vpcs].join(", ")}), but must all be in one`,
  );
}

async function findSubnets(account: Account, Filters: Filter[]): Promise<Subnet[]> {
  const pages = await Array.fromAsync(account.ec2.paginateDescribeSubnets({ Filters }));
  return pages.flatMap(({ Subnets = [] }) => Subnets);
}

function choiceOf({ SubnetId = "", AvailabilityZone = "" }: Subnet): SubnetChoice {
  return { subnetId: SubnetId, zone: AvailabilityZone };
}

/** Returns the IPv4 blocks of a VPC. */
export async function vpcCidrs(account: Account, vpcId: string): Promise<string[]> {
  const { Vpcs = [] } = await account.ec2.describeVpcs({ VpcIds: [vpcId] });
  const { CidrBlock, CidrBlockAssociationSet = [] } = Vpcs[0] ?? {};
  const added = CidrBlockAssociationSet.filter(
    ({ CidrBlockState }) => CidrBlockState?.State === "associated",
  );
  return [...new Set([CidrBlock, ...added.map((one) => one.CidrBlock)])].filter((one) => one !== undefined);
}

/** Returns the nodes whose subnet gives every instance a public address. Default subnets do. */
export async function nodesInPublicSubnets(
  account: Account,
  nodes: readonly PlacedNode[],
): Promise<PlacedNode[]> {
  const Values = [...new Set(nodes.map(({ subnetId }) => subnetId))];
  const subnets = await findSubnets(account, [{ Name: "subnet-id", Values }]);
  return nodes.filter(({ subnetId }) =>
    subnets.some(({ SubnetId, MapPublicIpOnLaunch = true }) => SubnetId === subnetId && MapPublicIpOnLaunch),
  );
}

export async function zonesOffering(account: Account, instanceType: string): Promise<Set<string>> {
  const Filters = [{ Name: "instance-type", Values: [instanceType] }];
  const pages = await Array.fromAsync(
    account.ec2.paginateDescribeInstanceTypeOfferings({ LocationType: "availability-zone", Filters }),
  );
  const offerings = pages.flatMap(({ InstanceTypeOfferings = [] }) => InstanceTypeOfferings);
  return new Set(offerings.map(({ Location = "" }) => Location));
}

/** Throws a one-line error unless every node's zone offers the instance type. */
export async function requireOffered(
  account: Account,
  instanceType: string,
  nodes: readonly PlacedNode[],
): Promise<void> {
  await architectureOf(account, instanceType);
  const zones = await zonesOffering(account, instanceType);
  const refused = nodes.filter(({ zone }) => !zones.has(zone));
  if (refused.length === 0) return;
  throw new RaftLiteError(
    "instance-type-not-offered",
    `${instanceType} is not offered in ${refused.map(({ zone, id }) => `${zone} (${id})`).join(", ")}, ` +
      "where the cluster runs: choose another --instance-type",
  );
}

/** The processor architecture of an instance type, in the names of Amazon Linux's images. */
export async function architectureOf(account: Account, instanceType: string): Promise<"x86_64" | "arm64"> {
  const found = await account.callIgnoring(/^InvalidInstanceType|^InvalidParameterValue$/, () =>
    account.ec2.describeInstanceTypes({ InstanceTypes: [instanceType as never] }),
  );
  const [type] = found?.InstanceTypes ?? [];
  if (type === undefined) {
    throw new RaftLiteError(
      "instance-type-not-offered",
      `instance type ${instanceType} not found in ${account.region}: choose another --instance-type, such as t3.small`,
    );
  }
  const architectures = type.ProcessorInfo?.SupportedArchitectures ?? [];
  if (architectures.includes("arm64")) return "arm64";
  if (architectures.includes("x86_64")) return "x86_64";
  throw new RaftLiteError(
    "instance-type-not-fitting",
    `${instanceType} supports neither x86_64 nor arm64: choose another --instance-type, such as t3.small`,
  );
}
