import type { _InstanceType } from "@aws-sdk/client-ec2";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { Account } from "./account.ts";
import { listInstances } from "./discover.ts";
import { zonesOffering } from "./network.ts";
import { VCPU_QUOTA } from "./policies.ts";

/** How many types one request of `DescribeInstanceTypes` may name. */
const TYPES_A_REQUEST = 100;

/**
 * Whether an instance type counts towards the vCPU quota of the standard families: A, C, D, H, I, M, R, T and Z, but not DL,
 * HPC, Inf …
 */
export function isStandardFamily(instanceType: string): boolean {
  return /^(?!dl\d|hpc\d|inf\d|mac\d|mac-|trn\d)[acdhimrtz]/.test(instanceType);
}

/** How many vCPUs of the standard families may run on demand at once, or why AWS does not report it. */
export async function vcpuQuota(account: Account): Promise<number | string> {
  try {
    const { Quota } = await account.quotas.getServiceQuota({ ServiceCode: "ec2", QuotaCode: VCPU_QUOTA });
    return Quota?.Value ?? "Service Quotas returned no value";
  } catch (error) {
    if (error instanceof RaftLiteError) return error.message;
    throw error;
  }
}

/** Returns how many vCPUs of the standard on-demand quota are in use in this account and region. */
export async function vcpusRunning(account: Account): Promise<number> {
  const Filters = [{ Name: "instance-state-name", Values: ["pending", "running"] }];
  const types = (await listInstances(account, Filters))
    .filter(({ InstanceLifecycle }) => InstanceLifecycle === undefined)
    .map(({ InstanceType = "" }) => InstanceType)
    .filter(isStandardFamily);
  return totalVcpus(account, types);
}

/** Returns the vCPUs of one instance for each entry of `types`. */
export async function totalVcpus(account: Account, types: readonly string[]): Promise<number> {
  const each = await vcpusOf(account, types);
  return types.reduce((sum, type) => sum + (each.get(type) ?? 0), 0);
}

/** Returns the vCPUs of each instance type as the quota counts them, including disabled vCPUs. */
async function vcpusOf(account: Account, types: readonly string[]): Promise<Map<string, number>> {
  const vcpus = new Map<string, number>();
  const names = [...new Set(types)] as _InstanceType[];
  for (let from = 0; from < names.length; from += TYPES_A_REQUEST) {
    const { InstanceTypes = [] } = await account.ec2.describeInstanceTypes({
      InstanceTypes: names.slice(from, from + TYPES_A_REQUEST),
    });
    for (const { InstanceType = "", VCpuInfo } of InstanceTypes) {
      vcpus.set(InstanceType, VCpuInfo?.DefaultVCpus ?? 0);
    }
  }
  return vcpus;
}

/** Cheap instance types with at least the 2 GB of the default. t2.small and m6g.medium have one vCPU, the others two. */
const SMALL_TYPES = ["t3.small", "t3a.small", "t2.small", "t4g.small", "m6g.medium"];

/**
 * Returns a type other than `refused` that all `zones` offer and that has at most `maxVcpus`, or null. The search begins after
 * `refused`, so that repeated advice does not alternate between two types that both lack capacity.
 */
export async function fittingType(
  account: Account,
  refused: string,
  zones: readonly string[],
  maxVcpus: number,
): Promise<string | null> {
  const at = SMALL_TYPES.indexOf(refused);
  for (const type of [...SMALL_TYPES.slice(at + 1), ...SMALL_TYPES.slice(0, Math.max(at, 0))]) {
    const offered = await zonesOffering(account, type);
    if (zones.every((zone) => offered.has(zone)) && (await totalVcpus(account, [type])) <= maxVcpus)
      return type;
  }
  return null;
}

/** Returns the vCPUs that are allowed, in use, and needed for `count` more instances, or the reason why that is not known. */
export async function vcpuDemand(account: Account, instanceType: string, count: number) {
  if (!isStandardFamily(instanceType)) return `${instanceType} has a separate quota, which is not checked`;
  const quota = await vcpuQuota(account);
  if (typeof quota === "string") return `the quota is unknown (${quota})`;
  const [used, each] = await Promise.all([vcpusRunning(account), totalVcpus(account, [instanceType])]);
  return { quota, used, needed: count * each };
}
