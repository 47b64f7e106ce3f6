import type { _InstanceType } from "@aws-sdk/client-ec2";
import { RaftLiteError } from "../../shared/errors.ts";
import type { Account } from "./account.ts";
import { listInstances } from "./discover.ts";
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
    return Quota?.Value ?? "Service Quotas gives no number";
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
  const each = await vcpusOf(account, types);
  return types.reduce((sum, type) => sum + (each.get(type) ?? 0), 0);
}

/** Returns the vCPUs of each instance type as the quota counts them, including disabled vCPUs. */
export async function vcpusOf(account: Account, types: readonly string[]): Promise<Map<string, number>> {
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
