import { isDeepStrictEqual } from "node:util";
import type { SecurityGroup } from "@aws-sdk/client-ec2";
import { RaftLiteError } from "../../../shared/errors.ts";
import { findInterfaces, findRecord, isOwn, readGroup, readInterface } from "../aws/discover.ts";
import { awsCode } from "../aws/explain.ts";
import { poll } from "../aws/pace.ts";
import type { FoundGroup, FoundInterface, FoundResources, PlacedNode } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { CLIENT_PORT, nameTaken, PEER_PORT } from "../plan/names.ts";
import { addressOf, interfaceOf } from "../plan/plan.ts";
import type { OwnRule, StepOf } from "../plan/steps.ts";
import { createOnce, SEEN_WITHIN_MS } from "./create-once.ts";
import { writeRecord } from "./identity.ts";
import type { ApplyContext } from "./work.ts";
import { tagged } from "./work.ts";

export async function createGroup(work: ApplyContext, { vpcId }: StepOf<"create-group">): Promise<string> {
  const { account } = work;
  const { group } = account.names;
  const made = await account.callIgnoring(/^InvalidGroup\.Duplicate$/, () =>
    account.ec2.createSecurityGroup({
      GroupName: group,
      Description: `Nodes of the raft-lite cluster ${account.cluster}`,
      VpcId: vpcId,
      TagSpecifications: [tagged("security-group", account)],
    }),
  );
  const id = made?.GroupId;
  work.found.group = id === undefined ? await existingGroup(work, vpcId) : { id, rules: [] };
  return work.found.group.id;
}

/** Finds the cluster's security group by name, and waits for its tags. AWS first lists a new group without tags. */
async function existingGroup({ account }: ApplyContext, vpcId: string): Promise<FoundGroup> {
  const { group } = account.names;
  const Filters = [
    { Name: "group-name", Values: [group] },
    { Name: "vpc-id", Values: [vpcId] },
  ];
  const find = async (): Promise<SecurityGroup | undefined> => {
    const { SecurityGroups = [] } = await account.ec2.describeSecurityGroups({ Filters });
    return SecurityGroups.find(({ Tags = [] }) => Tags.length > 0);
  };
  const found = await poll(account.pace, find, { withinMs: SEEN_WITHIN_MS });
  if (found !== undefined && isOwn(account, found.Tags)) return readGroup(found);
  throw nameTaken(`the security group ${group} in ${vpcId}`);
}

export async function openPort(work: ApplyContext, { rule }: StepOf<"open-port">): Promise<void> {
  const { account } = work;
  const group = requireGroup(work.found);
  await account.callIgnoring(
    /^InvalidPermission\.Duplicate$/,
    () =>
      account.ec2.authorizeSecurityGroupIngress({
        ...permission(rule, group.id),
        TagSpecifications: [tagged("security-group-rule", account)],
      }),
    { notYet: /^InvalidGroup(Id)?\.NotFound$/ },
  );
  work.found.group = { ...group, rules: [...group.rules, rule] };
}

export async function closePort(work: ApplyContext, { rule }: StepOf<"close-port">): Promise<void> {
  const { account } = work;
  const group = requireGroup(work.found);
  await account.callIgnoring(/^InvalidPermission\.NotFound$/, () =>
    account.ec2.revokeSecurityGroupIngress(permission(rule, group.id)),
  );
  const rules = group.rules.filter((one) => !isDeepStrictEqual(one, rule));
  work.found.group = { ...group, rules };
}

function permission(rule: OwnRule, GroupId: string): { GroupId: string; IpPermissions: object[] } {
  const port = rule.kind === "peers" ? PEER_PORT : CLIENT_PORT;
  const from =
    rule.kind === "peers"
      ? { UserIdGroupPairs: [{ GroupId, Description: "raft-lite nodes" }] }
      : { IpRanges: [{ CidrIp: rule.cidr, Description: "raft-lite clients" }] };
  return { GroupId, IpPermissions: [{ IpProtocol: "tcp", FromPort: port, ToPort: port, ...from }] };
}

export async function createInterface(
  work: ApplyContext,
  { node }: StepOf<"create-interface">,
): Promise<string> {
  const made = await makeInterface(work, node).catch(async (refused: unknown) => {
    if (awsCode(refused) !== "InvalidIPAddress.InUse") throw refused;
    // The recorded address is in use, most likely by the node's own interface, which a crashed run has just created and AWS
    // does not list yet. If that interface does not appear, rethrow the error.
    const { privateAddress } = placedNode(work.found, node);
    const isWanted = (one: FoundInterface) => one.node === node && one.privateAddress === privateAddress;
    const find = async () => (await findInterfaces(work.account)).find(isWanted);
    const seen = await poll(work.account.pace, find, { withinMs: SEEN_WITHIN_MS });
    if (seen === undefined) throw refused;
    return seen;
  });
  work.found.interfaces = [...work.found.interfaces, made];
  return `${made.id}, ${made.privateAddress}`;
}

async function makeInterface(work: ApplyContext, node: NodeName): Promise<FoundInterface> {
  const { account } = work;
  const { subnetId, privateAddress } = placedNode(work.found, node);
  const group = requireGroup(work.found);
  return createOnce(work, {
    what: `the network interface of ${node}`,
    words: ["interface", node, subnetId, privateAddress ?? ""],
    create: async (ClientToken) => {
      const { NetworkInterface } = await account.call(
        () =>
          account.ec2.createNetworkInterface({
            SubnetId: subnetId,
            Groups: [group.id],
            Description: `raft-lite ${account.cluster} ${node}`,
            ClientToken,
            ...(privateAddress !== null && { PrivateIpAddress: privateAddress }),
            TagSpecifications: [tagged("network-interface", account, node)],
          }),
        { notYet: /^InvalidGroup(Id)?\.NotFound$/, subject: `the private address ${privateAddress}` },
      );
      return NetworkInterface?.NetworkInterfaceId;
    },
    find: async (id) => {
      const found = await account.callIgnoring(/^InvalidNetworkInterfaceID\.NotFound$/, () =>
        account.ec2.describeNetworkInterfaces({ NetworkInterfaceIds: [id] }),
      );
      // Set `node` explicitly. `readInterface` takes it from the tags, which AWS may not show yet for a new interface.
      return found?.NetworkInterfaces?.map((one) => ({ ...readInterface(one), node }))[0];
    },
  });
}

/** Stores the interface's private address in the record, so that a later interface of the node gets the same address. */
export async function recordAddress(work: ApplyContext, { node }: StepOf<"record-address">): Promise<void> {
  // Read the cluster's record again, so that the write below keeps the addresses that a concurrent run has stored for other
  // nodes.
  const record = (await findRecord(work.account)) ?? work.found.record;
  if (record === null) throw new RaftLiteError("record-missing", "the cluster has no record: run `up` again");
  const privateAddress = interfaceOf(work.found, node)?.privateAddress ?? null;
  const nodes = record.nodes.map((one) => (one.id === node ? { ...one, privateAddress } : one));
  work.found.record = record;
  await writeRecord(work, { kind: "write-record", record: { ...record, nodes }, isNew: false });
}

export async function allocateAddress(
  work: ApplyContext,
  { node }: StepOf<"allocate-address">,
): Promise<string> {
  const { account } = work;
  const input = { Domain: "vpc" as const, TagSpecifications: [tagged("elastic-ip", account, node)] };
  const { AllocationId = "", PublicIp: address = "" } = await account.ec2.allocateAddress(input);
  const made = { allocationId: AllocationId, node, address, interfaceId: null, associationId: null };
  work.found.addresses = [...work.found.addresses, made];
  return address;
}

export async function associateAddress(
  work: ApplyContext,
  { node }: StepOf<"associate-address">,
): Promise<void> {
  const { account, found } = work;
  const interfaceId = interfaceOf(found, node)?.id ?? "";
  const address = addressOf(found, node);
  const association = {
    AllocationId: address?.allocationId,
    NetworkInterfaceId: interfaceId,
    AllowReassociation: true,
  };
  const made = await account.call(() => account.ec2.associateAddress(association), {
    notYet: /^(InvalidAllocationID|InvalidNetworkInterfaceID)\.NotFound$/,
  });
  work.found.addresses = found.addresses.map((one) =>
    one === address ? { ...one, interfaceId, associationId: made.AssociationId ?? null } : one,
  );
}

/** Disassociates and releases an Elastic IP. EC2 cannot release an associated address, even if no instance uses the interface. */
export async function releaseAddress(
  work: ApplyContext,
  { allocationId }: StepOf<"release-address">,
): Promise<void> {
  const { account } = work;
  const AssociationId = work.found.addresses.find((one) => one.allocationId === allocationId)?.associationId;
  if (AssociationId != null) {
    await account.callIgnoring(/^InvalidAssociationID\.NotFound$/, () =>
      account.ec2.disassociateAddress({ AssociationId }),
    );
  }
  await account.callIgnoring(
    /^InvalidAllocationID\.NotFound$/,
    () => account.ec2.releaseAddress({ AllocationId: allocationId }),
    { notYet: /^InvalidIPAddress\.InUse$/ },
  );
  work.found.addresses = work.found.addresses.filter((one) => one.allocationId !== allocationId);
}

export function placedNode({ record }: FoundResources, node: NodeName): PlacedNode {
  const placed = record?.nodes.find(({ id }) => id === node);
  if (placed === undefined) throw new RaftLiteError("node-unknown", `the cluster has no node ${node}`);
  return placed;
}

function requireGroup({ group }: FoundResources): FoundGroup {
  if (group !== null) return group;
  throw new RaftLiteError("group-missing", "the cluster's security group no longer exists: run `up`");
}
