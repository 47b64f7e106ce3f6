import { RaftLiteError } from "../../../shared/errors.ts";
import { quoted } from "../../support/terminal/shell-text.ts";
import type { Account } from "../aws/account.ts";
import { findInstances } from "../aws/discover.ts";
import { awsReason, rawError } from "../aws/explain.ts";
import { findNetwork } from "../aws/network.ts";
import { fittingType, isStandardFamily, totalVcpus, vcpuQuota, vcpusRunning } from "../aws/quotas.ts";
import { backupFlags } from "../plan/backup-target.ts";
import type { ClusterRecord } from "../plan/model.ts";
import type { RequestedCluster } from "./wanted.ts";
import { DEFAULT_DATA_GB, DEFAULT_INSTANCE_TYPE, DEFAULT_NODES, hasNoInstance } from "./wanted.ts";

/** Adds a command to the errors about quotas and capacity. The command is chosen to be accepted in the cluster's present state. */

/** What a command was doing when it met a limit. */
interface LaunchAttempt {
  readonly record: ClusterRecord;
  /** Set for `replace`: its words, without `--instance-type`. Otherwise the command was `up`. */
  readonly replacing?: string;
  /** The `--client-cidr` of `up`, which the record does not hold. */
  readonly clientCidr?: string | undefined;
  /** The `--auth` of `up`, which may be about to change a stored record. */
  readonly auth?: boolean | undefined;
  /** The file of `up --restore`. */
  readonly restore?: string | undefined;
}

/** Runs `work`. If that meets a limit, throws the error with the command that gets around the limit, if there is one. */
export async function withAdvice<T>(
  account: Account,
  attempt: LaunchAttempt,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof RaftLiteError) || error.details.limit === undefined) throw error;
    const remedy = await remedyFor(account, attempt, error).catch((failure: unknown) => {
      // The original error matters more than the failure of a lookup for the advice.
      if (failure instanceof RaftLiteError) return null;
      throw failure;
    });
    if (remedy === null) throw error;
    const reason = error.cause === undefined ? "" : awsReason(error);
    const message = `${error.message.replace(reason, "")}; or ${remedy}${reason}`;
    throw new RaftLiteError(error.code, message, { cause: error.cause, details: error.details });
  }
}

async function remedyFor(
  account: Account,
  attempt: LaunchAttempt,
  error: RaftLiteError,
): Promise<string | null> {
  const { record, replacing } = attempt;
  const instances = await findInstances(account);
  const restoring = attempt.restore === undefined ? "" : ` --restore ${quoted(attempt.restore)}`;
  const upLine = async (change: RequestedCluster): Promise<string> =>
    `\`${account.commandLine((await upWords(account, record, { ...change, auth: attempt.auth }, attempt.clientCidr)) + restoring)}\``;
  if (error.details.limit === "addresses") {
    if (replacing !== undefined || !hasNoInstance({ instances })) return null;
    return `deploy without Elastic IPs (for clients in the VPC only): ${await upLine({ private: true })}`;
  }
  const running = instances.filter(({ state }) => state === "running" || state === "pending");
  // Families such as G have a quota of their own, which says nothing about the small types.
  const isOutOfVcpus = error.details.limit === "vcpus" && isStandardFamily(record.instanceType);
  const free = await freeVcpus(account, isOutOfVcpus ? error : null);
  const fewer = isOutOfVcpus
    ? (await totalVcpus(account, [record.instanceType])) - 1
    : Number.POSITIVE_INFINITY;
  const zones = record.nodes.map(({ zone }) => zone);
  const typeFor = (count: number, vcpus: number): Promise<string | null> =>
    fittingType(account, record.instanceType, zones, Math.min(vcpus / count, fewer));
  // A stopped instance keeps its type, so only `replace` helps. It needs no majority, because the node is down anyway.
  const stopped = instances.find(({ state, node }) => state === "stopped" && node !== null);
  const isStart = error.details.action === "ec2:StartInstances" && stopped !== undefined;
  const words = isStart ? `replace ${stopped.node} --force` : replacing;
  if (words !== undefined) {
    const type = await typeFor(1, free);
    return type && `use ${type}: \`${account.commandLine(`${words} --instance-type ${type}`)}\``;
  }
  const lacking = record.nodes.filter(({ id }) => !running.some(({ node }) => node === id));
  const instanceType = await typeFor(Math.max(1, lacking.length), free);
  if (instanceType !== null) return `use ${instanceType}: ${await upLine({ instanceType })}`;
  // Starting over would interrupt a cluster that serves, and a restore refuses the volumes that `destroy` keeps.
  if (record.isFounded || record.restore !== undefined || running.length === 0) return null;
  const forAll = await typeFor(
    record.nodes.length,
    free +
      (await totalVcpus(
        account,
        running.map((one) => one.instanceType),
      )),
  );
  return (
    forAll &&
    `use ${forAll} for all nodes: \`${account.commandLine("destroy")}\`, which keeps the data volumes, and then ${await upLine({ instanceType: forAll })}`
  );
}

/**
 * How many more vCPUs may run; infinite if the quota is not known. A `refusal` for vCPUs names the quota, which helps where
 * Service Quotas may not be asked.
 */
async function freeVcpus(account: Account, refusal: RaftLiteError | null): Promise<number> {
  const named = refusal && /vCPU limit of (\d+)/.exec((rawError(refusal) as Error).message)?.[1];
  const quota = named ? Number(named) : await vcpuQuota(account);
  return typeof quota === "number" ? quota - (await vcpusRunning(account)) : Number.POSITIVE_INFINITY;
}

/**
 * Returns the words of an `up` that creates the cluster of `record`, with `change` applied. They hold every setting that is
 * not the default, because the record may not be stored yet, or any more.
 */
export async function upWords(
  account: Account,
  record: ClusterRecord,
  change: RequestedCluster = {},
  clientCidr?: string,
): Promise<string> {
  const type = change.instanceType ?? record.instanceType;
  const subnets = [...new Set(record.nodes.map(({ subnetId }) => subnetId))];
  const usual = await findNetwork(account, []).catch(() => null);
  const isUsual = subnets.every((id) => usual?.subnets.some(({ subnetId }) => subnetId === id));
  const words = [
    "up",
    (change.instanceType !== undefined || type !== DEFAULT_INSTANCE_TYPE) && `--instance-type ${type}`,
    (change.private ?? record.isPrivate) && "--private",
    record.nodes.length !== DEFAULT_NODES && `--nodes ${record.nodes.length}`,
    record.dataGb !== DEFAULT_DATA_GB && `--data-gb ${record.dataGb}`,
    !isUsual && `--subnets ${subnets.join(",")}`,
    record.instanceProfile !== undefined && `--instance-profile ${record.instanceProfile}`,
    change.auth && "--auth",
    !record.hasTokens && "--no-auth",
    record.backupTo !== undefined && backupFlags(record, account.id),
    clientCidr !== undefined && `--client-cidr ${clientCidr}`,
  ];
  return words.filter(Boolean).join(" ");
}
