import type { InstanceStateName, RunInstancesCommandInput } from "@aws-sdk/client-ec2";
import { RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";
import type { Account } from "../aws/account.ts";
import { findInstances, readInstance } from "../aws/discover.ts";
import { awsCode } from "../aws/explain.ts";
import { poll } from "../aws/pace.ts";
import { ownerToCheck } from "../plan/backup-target.ts";
import type { ClusterRecord, FoundInstance, FoundInterface } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { BACKUP_KEY_PREFIX, BUNDLE_TAG, backupFolder, GENERATION_TAG, REPLACED_TAG } from "../plan/names.ts";
import { addressOf, instanceOf, interfaceOf, volumeOf, withoutInstances } from "../plan/plan.ts";
import type { StepOf } from "../plan/steps.ts";
import { userData } from "../plan/user-data.ts";
import { SEEN_WITHIN_MS } from "./create-once.ts";
import { launchParameters } from "./launch.ts";
import { placedNode } from "./network.ts";
import type { ApplyContext } from "./work.ts";
import { changed } from "./work.ts";

const STATE_WITHIN_MS = 300_000;
/**
 * The maximum number of launch attempts. An attempt fails if AWS returns a terminated instance: either the new one
 * terminated at once, or an earlier run used the same idempotency token.
 */
const LAUNCHES = 3;

/** One attempt to launch an EC2 instance for a node, on the node's network interface. */
type Launch = Readonly<{ record: ClusterRecord; own: FoundInterface; node: NodeName; generation: number }>;

export async function runInstance(work: ApplyContext, { node }: StepOf<"run-instance">): Promise<string> {
  const leaving = instanceOf(work.found, node);
  if (leaving !== null) await waitUntilGone(work, [leaving.id]);
  const { record } = work.found;
  const own = interfaceOf(work.found, node);
  if (record === null || own === null) {
    throw new RaftLiteError("node-incomplete", `${node} has no network interface`);
  }
  for (let generation = own.generation + 1; generation <= own.generation + LAUNCHES; generation++) {
    const launched = await launchOnce(work, { record, own, node, generation });
    if (launched === null) continue;
    await setTag(work.account, own.id, GENERATION_TAG, String(generation));
    work.found.interfaces = changed(work.found.interfaces, own.id, { generation, instanceId: launched.id });
    work.found.instances = [...work.found.instances, launched];
    return launched.id;
  }
  throw new RaftLiteError(
    "launch-failed",
    `AWS terminated ${LAUNCHES} instances of ${node} right after launch: ` +
      `run "aws ec2 describe-instances --region ${work.account.region}" to see why`,
  );
}

/**
 * Launches an instance, with an idempotency token derived from `generation`. Returns null if the instance for that token is
 * terminated. An earlier, crashed run may have used the token.
 */
async function launchOnce(work: ApplyContext, launch: Launch): Promise<FoundInstance | null> {
  const { account } = work;
  const { record, own, node } = launch;
  const input = await launchInput(work, launch);
  try {
    const { Instances = [] } = await account.call(() => account.ec2.runInstances(input), {
      notYet: TOO_EARLY,
      subject: `a ${record.instanceType} in ${own.zone} for ${node}`,
    });
    const [launched] = Instances.map(readInstance);
    if (launched === undefined || /^(terminated|shutting-down)$/.test(launched.state)) return null;
    return { ...launched, node, bundle: record.bundle.sha256 };
  } catch (error) {
    const code = awsCode(error);
    if (code !== "IdempotentParameterMismatch" && code !== "InvalidNetworkInterface.InUse") throw error;
    // These two errors suggest that an earlier, crashed run has already launched the node's instance, perhaps with other
    // parameters. Wait until AWS lists that instance, and use it.
    const find = async (): Promise<FoundInstance | undefined> =>
      (await findInstances(account)).find((one) => one.node === node && one.state !== "shutting-down");
    const seen = await poll(account.pace, find, { withinMs: SEEN_WITHIN_MS });
    if (seen === undefined && code === "InvalidNetworkInterface.InUse") throw error;
    return seen ?? null;
  }
}

/**
 * Launch errors to retry. A new interface or IAM profile may not be visible to EC2 yet, and an interface may briefly stay in
 * use after its instance has terminated.
 */
const TOO_EARLY =
  /^(InvalidNetworkInterfaceID|InvalidGroup)\.NotFound$|^InvalidNetworkInterface\.InUse$|^InvalidIamInstanceProfile|^InvalidParameterValue: .*instance ?profile/i;

async function launchInput(
  { account, found }: ApplyContext,
  launch: Launch,
): Promise<RunInstancesCommandInput> {
  const { record, own, node, generation } = launch;
  const instanceProfile = record.instanceProfile ?? account.names.profile;
  const marks = { [GENERATION_TAG]: String(generation), [BUNDLE_TAG]: record.bundle.sha256 };
  const privateAddressOf = (id: NodeName): string => interfaceOf(found, id)?.privateAddress ?? "";
  const { joins, rejoin } = placedNode(found, node);
  const restore = !record.isFounded && record.restore?.node === node ? record.restore : undefined;
  const text = userData({
    cluster: account.cluster,
    region: account.region,
    id: node,
    privateAddress: privateAddressOf(node),
    publicAddress: record.isPrivate ? null : (addressOf(found, node)?.address ?? null),
    peers: record.nodes
      .filter(({ id }) => id !== node)
      .map(({ id }) => ({ id, address: privateAddressOf(id) })),
    isFounded: record.isFounded,
    joins,
    keepsId: rejoin?.stage === "asked",
    volumeId: volumeOf(found, node)?.id ?? "",
    bundle: { bucket: account.names.bucket, sha256: record.bundle.sha256 },
    secretParameter: account.names.secret,
    certificateParameter: record.hasTls ? account.names.certificate : undefined,
    tokensParameter: record.hasTokens ? account.names.tokens : undefined,
    backupFolder: backupFolder(account.cluster, record),
    backupOwner: ownerToCheck(record),
    restoreFrom: restore && `s3://${account.names.bucket}/${BACKUP_KEY_PREFIX}${restore.sha256}`,
  });
  return {
    ClientToken: account.token(record.uid, "instance", node, generation),
    ...(await launchParameters(account, { instanceType: record.instanceType, instanceProfile, node, marks })),
    NetworkInterfaces: [{ DeviceIndex: 0, NetworkInterfaceId: own.id }],
    UserData: Buffer.from(text).toString("base64"),
  };
}

export async function startInstance(
  work: ApplyContext,
  { instanceId }: StepOf<"start-instance">,
): Promise<void> {
  const { account } = work;
  await waitForInstance(account, instanceId, ["stopped", "running", "pending"]);
  await account.call(() => account.ec2.startInstances({ InstanceIds: [instanceId] }), {
    notYet: /^IncorrectInstanceState$/,
  });
  work.found.instances = changed(work.found.instances, instanceId, { state: "pending" });
}

/** Terminates instances and waits until they are gone, because their network interfaces and volumes are free only then. */
export async function terminateInstances(
  work: ApplyContext,
  step: StepOf<"terminate-instances">,
): Promise<void> {
  const { account } = work;
  const InstanceIds = step.instances.map(({ id }) => id);
  await account.callIgnoring(/^InvalidInstanceID\.NotFound$/, () =>
    account.ec2.terminateInstances({ InstanceIds }),
  );
  await waitUntilGone(work, InstanceIds);
}

async function waitUntilGone(work: ApplyContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) await waitForInstance(work.account, id, ["terminated"]);
  work.found = withoutInstances(work.found, ids);
}

/** Waits until an instance is in one of `states`. An instance that AWS no longer lists counts as terminated. */
export async function waitForInstance(
  account: Account,
  id: string,
  states: readonly InstanceStateName[],
): Promise<void> {
  const wantsGone = states.includes("terminated");
  const readState = async (): Promise<InstanceStateName | undefined> => {
    const found = await account.callIgnoring(/^InvalidInstanceID\.NotFound$/, () =>
      account.ec2.describeInstances({ InstanceIds: [id] }),
    );
    const { State, StateReason } = found?.Reservations?.[0]?.Instances?.[0] ?? {};
    if (wantsGone) return State?.Name ?? "terminated";
    if (State?.Name !== "terminated") return State?.Name;
    throw new RaftLiteError(
      "instance-ended",
      `instance ${id} was terminated (${printable(StateReason?.Message ?? "no reason given")}): ` +
        `run \`${account.commandLine("up")}\` again`,
    );
  };
  const isWanted = (state?: InstanceStateName): boolean => state !== undefined && states.includes(state);
  const last = await poll(account.pace, readState, {
    withinMs: STATE_WITHIN_MS,
    firstMs: 1_000,
    until: isWanted,
  });
  if (isWanted(last)) return;
  throw new RaftLiteError(
    "instance-stuck",
    `timed out after ${STATE_WITHIN_MS / 1000} s waiting for instance ${id} to be ${states[0]} (it is ${last ?? "missing"}): ` +
      "run the command again",
  );
}

/**
 * Tags the node's network interface with the id of the instance that is being replaced, or clears the tag. With the tag, a
 * rerun after an interruption does not mistake the new instance for the old one.
 */
export async function markReplacement(
  work: ApplyContext,
  step: StepOf<"begin-replacement" | "end-replacement">,
): Promise<void> {
  const own = interfaceOf(work.found, step.node);
  if (own === null) return;
  const replaced = "instanceId" in step ? step.instanceId : null;
  // The tag's value is emptied, not deleted: so no permission to delete tags is needed.
  await setTag(work.account, own.id, REPLACED_TAG, replaced ?? "");
  work.found.interfaces = changed(work.found.interfaces, own.id, { replaced });
}

export async function setTag(account: Account, resource: string, Key: string, Value: string): Promise<void> {
  const tag = { Resources: [resource], Tags: [{ Key, Value }] };
  await account.call(() => account.ec2.createTags(tag), { notYet: /\.NotFound$/ });
}
