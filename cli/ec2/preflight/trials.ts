import { launchParameters } from "../apply/launch.ts";
import { tagged } from "../apply/work.ts";
import type { Account } from "../aws/account.ts";
import type { VpcChoice } from "../aws/network.ts";
import type { SubnetChoice } from "../plan/placement.ts";

/**
 * Sends a request with `DryRun`. AWS only validates it, and reports even success as an error, so the promise normally
 * rejects. An emulator may execute the request anyway; the promise then resolves with a function that undoes it. For that
 * reason, no trial request terminates or deletes anything.
 */
type Trial = () => Promise<() => Promise<unknown>>;

/** Where an instance could be started. */
export interface LaunchPlace extends SubnetChoice {
  readonly instanceType: string;
}

/**
 * Sends a dry run, and returns true if it passes. Throws a one-line error, which names `subject`, if AWS would reject the
 * request. If an emulator ignores `DryRun`, deletes the created resource and returns false.
 */
async function tryOut(account: Account, send: Trial, subject?: string): Promise<boolean> {
  const undo = await account.callIgnoring(/^DryRunOperation$/, send, { subject });
  if (undo === undefined) return true;
  await account.call(undo, { notYet: /\.NotFound$/ });
  return false;
}

export function tryGroup(account: Account, { vpcId }: VpcChoice): Promise<boolean> {
  return tryOut(account, async () => {
    const { GroupId } = await account.ec2.createSecurityGroup({
      DryRun: true,
      GroupName: `${account.names.group}-trial`,
      Description: "raft-lite tries whether it may",
      VpcId: vpcId,
      TagSpecifications: [tagged("security-group", account)],
    });
    return () => account.ec2.deleteSecurityGroup({ GroupId });
  });
}

export function tryAddress(account: Account): Promise<boolean> {
  return tryOut(account, async () => {
    const input = {
      DryRun: true,
      Domain: "vpc" as const,
      TagSpecifications: [tagged("elastic-ip", account)],
    };
    const { AllocationId } = await account.ec2.allocateAddress(input);
    return () => account.ec2.releaseAddress({ AllocationId });
  });
}

export function tryVolume(account: Account, { zone }: LaunchPlace): Promise<boolean> {
  return tryOut(account, async () => {
    const { VolumeId } = await account.ec2.createVolume({
      DryRun: true,
      AvailabilityZone: zone,
      Size: 1,
      VolumeType: "gp3",
      Encrypted: true,
      TagSpecifications: [tagged("volume", account)],
    });
    return () => account.ec2.deleteVolume({ VolumeId });
  });
}

export function tryLaunch(account: Account, place: LaunchPlace, instanceProfile?: string): Promise<boolean> {
  const { instanceType, subnetId, zone } = place;
  const launch: Trial = async () => {
    const { Instances = [] } = await account.ec2.runInstances({
      ...(await launchParameters(account, { instanceType, instanceProfile })),
      DryRun: true,
      // The node's network interface may not exist yet.
      SubnetId: subnetId,
    });
    const InstanceIds = Instances.map(({ InstanceId = "" }) => InstanceId);
    return () => account.ec2.terminateInstances({ InstanceIds });
  };
  return tryOut(account, launch, `a ${instanceType} in ${zone}`);
}
