import { RaftLiteError } from "../../../shared/errors.ts";
import type { Account } from "../aws/account.ts";
import { MORE_ADDRESSES, MORE_VCPUS } from "../aws/explain.ts";
import { vcpuDemand } from "../aws/quotas.ts";
import type { DeployedCluster } from "../plan/model.ts";
import { addressOf, instanceOf, isFormerNode } from "../plan/plan.ts";
import { tryLaunch } from "./trials.ts";
import { hasNoInstance } from "./wanted.ts";

/**
 * Checks in advance for failures that would stop a plan halfway: whether instances may be launched, and whether enough
 * vCPUs and Elastic IPs are left. Throws a one-line error.
 */
export async function preflight(account: Account, cluster: DeployedCluster): Promise<void> {
  const { nodes, instanceType, instanceProfile, isPrivate } = cluster.record;
  const lacking = nodes.find(({ id }) => instanceOf(cluster, id) === null);
  if (lacking !== undefined) await tryLaunch(account, { ...lacking, instanceType }, instanceProfile);
  // Only a cluster without instances is refused. In any other, each further instance may be the one that restores a majority.
  if (hasNoInstance(cluster) && !cluster.record.isFounded)
    await checkVcpus(account, instanceType, nodes.length);
  // Subtract the Elastic IPs of replaced nodes, because the plan releases them before it allocates new ones.
  const released = cluster.addresses.filter(({ node }) => isFormerNode(node, cluster.record)).length;
  const needed = nodes.filter(({ id }) => addressOf(cluster, id) === null).length - released;
  if (isPrivate || needed <= 0) return;
  try {
    await checkAddresses(account, needed);
  } catch (error) {
    // Continue if the quota cannot be read. The allocation itself fails later if the quota is reached.
    if (!(error instanceof RaftLiteError) || error.code === "quota-reached") throw error;
  }
}

/** Throws `quota-reached` if `count` more instances are known to exceed the quota. */
async function checkVcpus(account: Account, instanceType: string, count: number): Promise<void> {
  const demand = await vcpuDemand(account, instanceType, count);
  if (typeof demand === "string" || demand.used + demand.needed <= demand.quota) return;
  throw new RaftLiteError(
    "quota-reached",
    `${count} × ${instanceType} need ${demand.needed} vCPUs, ` +
      `but the account has a quota of ${demand.quota} in ${account.region} (${demand.used} in use): ${MORE_VCPUS}`,
    { details: { limit: "vcpus" } },
  );
}

/**
 * Checks that `needed` Elastic IPs are left, and returns the quota and the number in use. `quota` is null if AWS does not
 * report it. Throws `quota-reached`.
 */
export async function checkAddresses(
  account: Account,
  needed: number,
): Promise<{ quota: number | null; used: number }> {
  const [{ AccountAttributes = [] }, { Addresses = [] }] = await Promise.all([
    account.ec2.describeAccountAttributes({ AttributeNames: ["vpc-max-elastic-ips" as never] }),
    account.ec2.describeAddresses(),
  ]);
  const attribute = AccountAttributes.find(({ AttributeName }) => AttributeName === "vpc-max-elastic-ips");
  const value = Number(attribute?.AttributeValues?.[0]?.AttributeValue);
  const quota = Number.isFinite(value) ? value : null;
  const used = Addresses.length;
  if (quota === null || quota - used >= needed) return { quota, used };
  throw new RaftLiteError(
    "quota-reached",
    `${needed} Elastic IP addresses are needed, ` +
      `but the account has a quota of ${quota} in ${account.region} (${used} in use): ${MORE_ADDRESSES}`,
    { details: { limit: "addresses" } },
  );
}
