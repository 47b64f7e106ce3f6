import { hasCode, RaftLiteError } from "../../../shared/errors.ts";
import { plural } from "../../../shared/text/plural.ts";
import { firstWriteLines, quoted } from "../../support/terminal/shell-text.ts";
import { CHANGED_MEANWHILE } from "../apply/identity.ts";
import { discover } from "../aws/discover.ts";
import { nodesInPublicSubnets, vpcCidrs } from "../aws/network.ts";
import { instancePolicy } from "../aws/policies.ts";
import { costLines, estimateCost } from "../aws/prices.ts";
import { isOpenToAll, overlap } from "../context/client-cidr.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import { startBackups, stopBackups, withWayBack } from "../nodes/backups.ts";
import { missing, showHealth } from "../nodes/health.ts";
import { markBootstrapped, withMoreNodes } from "../nodes/members.ts";
import { refuseMixedReleases } from "../nodes/releases.ts";
import type { BackupTarget } from "../plan/backup-target.ts";
import { backupFlags } from "../plan/backup-target.ts";
import type { BundleName, ClusterRecord, DeployedCluster, FoundResources } from "../plan/model.ts";
import { backupFolder, NO_BACKUPS } from "../plan/names.ts";
import { isNewcomer, planUp, refuseLostData } from "../plan/plan.ts";
import type { DeployPlan } from "../plan/steps.ts";
import { bundleText } from "../plan/steps.ts";
import { withAdvice } from "../preflight/advice.ts";
import { preflight } from "../preflight/preflight.ts";
import { verifyBackup } from "../preflight/verify-backup.ts";
import type { RequestedCluster } from "../preflight/wanted.ts";
import { recordOfNew, withRequested, withTokensAndBackups } from "../preflight/wanted.ts";
import { autoCidrs, givenCidrs, warnIfOpen } from "./authorize.ts";
import { awaitHealth, describeNodes, nodeLines } from "./ready.ts";
import { checkRestore, endRestore, isRestoring, withRestore } from "./restoring.ts";

export interface UpOptions extends CommonOptions {
  readonly requested: RequestedCluster;
  /** `auto`, or CIDR blocks. If undefined, an existing cluster keeps its allowed blocks, and a new cluster uses `auto`. */
  readonly clientCidr?: string | undefined;
  /** The backup file from which a new cluster starts. */
  readonly restore?: string | undefined;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  /** Seconds to wait until the cluster is ready. */
  readonly wait: number;
}

/** The maximum number of attempts to plan, when concurrent runs change the cluster. */
const PLANS = 3;

/** `raft-lite ec2 up`: creates the cluster's missing resources, and waits until the cluster is ready. */
export function up(options: UpOptions, tools: Tools): Promise<number> {
  // Parse `--client-cidr` now, so that a bad value fails before the first request to AWS.
  const given = givenCidrs(options.clientCidr);
  return DeployContext.run(options, tools, async (context) => {
    const { restore } = options;
    if (restore !== undefined)
      context.backup = await context.progress.task("verify the backup", () => verifyBackup(restore));
    for (let attempt = 1; ; attempt++) {
      try {
        return await bringUp(context, options, given);
      } catch (error) {
        const changed = hasCode(error, CHANGED_MEANWHILE);
        if (!changed || attempt === PLANS) throw error;
      }
    }
  });
}

async function bringUp(context: DeployContext, options: UpOptions, given: string[] | null): Promise<number> {
  const { account } = context;
  const found = await context.discover(options.requested.instanceProfile);
  checkRestore(context, found);
  if (found.record !== null) refuseMixedReleases(context, { ...found, record: found.record });
  const decided = await decideRecord(context, options, found);
  const hasClients = found.group?.rules.some(({ kind }) => kind === "clients");
  const turnsPrivate = decided.isPrivate && found.record?.isPrivate === false;
  const keepsClients = hasClients && options.clientCidr === undefined && !turnsPrivate;
  const clientCidrs = keepsClients ? null : (given ?? (await autoCidrs(context, decided)));
  const planFor = (record: ClusterRecord): DeployPlan =>
    planUp(
      {
        record,
        clientCidrs,
        rolePolicy: instancePolicy(account, record),
        region: account.region,
        line: account.commandLine,
      },
      found,
    );
  const first = planFor(decided);
  // Before launching an instance, check whether the cluster is already bootstrapped. If so, the instance's user
  // data must tell its node to join.
  const launches = first.steps.some(({ kind }) => kind === "run-instance");
  const record =
    found.record !== null && (launches || isRestoring(decided))
      ? await markBootstrapped(context, { ...found, record: decided })
      : decided;
  const plan = record === decided ? first : planFor(record);
  for (const note of plan.notes) context.say(`note: ${note}`);
  const local = await context.archives.local(record.bundle.node);
  if (record.bundle.sha256 !== local.sha256) {
    context.say(
      `note: the nodes run ${bundleText(record.bundle)}, but the local bundle is ${bundleText(local)}: ` +
        `run \`${context.commandLine("update")}\` to deploy it`,
    );
  }
  const cluster: DeployedCluster = { ...found, record };
  if (record.isPrivate) await warnIfVpcIsShutOut(context, cluster, clientCidrs ?? []);
  else if (keepsClients) await warnIfCallerIsShutOut(context, cluster);
  const stopsBackups = options.requested.backupTo === NO_BACKUPS && found.record !== null && !options.dryRun;
  // A restore is not over before all nodes are members, even if all resources exist.
  if (plan.steps.length === 0 && isRestoring(record) && !options.dryRun)
    return finish(context, options, plan, found, record);
  if (plan.steps.length === 0) {
    for (const line of nodeLines(cluster)) context.say(line);
    if (stopsBackups) await stopBackups(context, cluster);
    const backup = options.dryRun ? undefined : await backUp(context, options, cluster, record);
    context.document({
      ...summary(context, { steps: [], notes: [] }),
      nodes: describeNodes(cluster),
      backup,
    });
    if (backup === undefined && !stopsBackups) context.say("nothing to do");
    return 0;
  }
  const {
    nodes,
    instanceType,
    dataGb,
    subnets,
    private: isPrivate,
    instanceProfile,
    auth,
  } = options.requested;
  const attempt = { record, auth, clientCidr: given?.join(","), restore: options.restore };
  await withAdvice(account, attempt, () => preflight(account, cluster));
  const subnetAddresses = record.isPrivate ? await noteSubnetAddresses(context, record) : 0;
  const estimate = estimateCost({ ...record, nodes: record.nodes.length, subnetAddresses });
  showPlan(context, record, plan, costLines(estimate, account.region));
  warnIfOpen(context, record, clientCidrs ?? []);
  if (options.dryRun) {
    context.document({ ...summary(context, plan), dryRun: true, estimate });
    return 0;
  }
  if (!(await context.mayGoOn(`Apply these ${plan.steps.length} steps?`, options.yes))) return 1;
  // The record does not hold the clients' blocks, and the run may stop before the security group does.
  // The run may also stop before the record is stored, so all settings are repeated.
  const again = [
    "up",
    nodes && `--nodes ${nodes}`,
    instanceType && `--instance-type ${instanceType}`,
    dataGb && `--data-gb ${dataGb}`,
    subnets && `--subnets ${subnets.join(",")}`,
    isPrivate && "--private",
    instanceProfile && `--instance-profile ${instanceProfile}`,
    auth !== undefined && (auth ? "--auth" : "--no-auth"),
    (record.backupTo !== undefined || stopsBackups) && backupFlags(record, account.id),
    options.restore && `--restore ${quoted(options.restore)}`,
    given !== null && `--client-cidr ${attempt.clientCidr}`,
  ]
    .filter(Boolean)
    .join(" ");
  const advice = `Run \`${context.commandLine(again)}\` to resume, or \`${context.commandLine("destroy")}\` to clean up.`;
  await withAdvice(account, attempt, () => executePlan(context, plan, found, record, options.wait, advice));
  if (stopsBackups) await stopBackups(context, cluster);
  return finish(context, options, plan, await discover(account), found.record ?? {});
}

/** Executes the plan. Joining nodes start one at a time: each must be a member before the next one starts. */
async function executePlan(
  context: DeployContext,
  { steps }: DeployPlan,
  found: FoundResources,
  record: ClusterRecord,
  waitSeconds: number,
  advice: string,
): Promise<void> {
  const newcomers = record.nodes.filter((node) => isNewcomer(node, found)).map(({ id }) => id);
  let state = found;
  let done = 0;
  for (const [at, step] of steps.entries()) {
    if (step.kind !== "attach-volume" || !newcomers.includes(step.node)) continue;
    state = await context.apply(state, steps.slice(done, at + 1), advice);
    done = at + 1;
    await awaitHealth(context, { ...state, record }, [step.node], waitSeconds);
  }
  await context.apply(state, steps.slice(done), advice);
}

async function decideRecord(
  context: DeployContext,
  options: UpOptions,
  found: FoundResources,
): Promise<ClusterRecord> {
  const local = await context.archives.local(found.record?.bundle.node);
  const record = await requestedRecord(context, options, found, local);
  // A recorded bundle keeps its Node, or installs its own. Only a cluster's first bundle of this version needs one.
  const needsNode = record.bundle === local && local.node === undefined;
  return needsNode ? { ...record, bundle: await context.archives.latest() } : record;
}

/** Returns the cluster's record with the requested settings. It names the recorded bundle, or else the local `bundle`. */
async function requestedRecord(
  context: DeployContext,
  { requested }: UpOptions,
  found: FoundResources,
  bundle: BundleName,
): Promise<ClusterRecord> {
  const { account, tools } = context;
  const basis =
    found.record === null
      ? withRestore(context, await recordOfNew(account, requested, found, bundle, tools.wallTime()))
      : await withRequested(account, { ...found, record: found.record }, requested);
  const record = withTokensAndBackups(account, basis, found, requested, bundle);
  if (found.record === null) return record;
  if (record.instanceProfile !== undefined && found.role !== null) {
    context.say(
      `note: an earlier run left the role ${account.names.role} behind, and these commands no longer change IAM: ` +
        "delete the role and the instance profile of the same name manually",
    );
  }
  if (requested.nodes !== undefined && requested.nodes > record.nodes.length) {
    return withMoreNodes(context, { ...found, record }, requested.nodes);
  }
  // If an earlier run crashed before it uploaded its bundle, no instance runs that bundle. Use the local bundle instead.
  const isLost = !found.bucket?.bundles.includes(record.bundle.sha256) && found.instances.length === 0;
  return isLost ? { ...record, bundle } : record;
}

/** Warns if no client in the VPC may connect to a private cluster, even with the blocks that are being `added`. */
async function warnIfVpcIsShutOut(
  context: DeployContext,
  cluster: DeployedCluster,
  added: readonly string[],
): Promise<void> {
  const admitted = [...added, ...admittedCidrs(cluster)];
  const blocks = await vpcCidrs(context.account, cluster.record.vpcId);
  if (admitted.some((cidr) => blocks.some((block) => overlap(cidr, block)))) return;
  const words = `authorize --add --client-cidr ${blocks.join(",") || "CIDR"}`;
  context.say(`note: clients in the VPC cannot connect: run \`${context.commandLine(words)}\` to allow them`);
}

/** Warns if this machine may not connect, as in a new CloudShell. Says nothing if its address cannot be looked up. */
async function warnIfCallerIsShutOut(context: DeployContext, cluster: DeployedCluster): Promise<void> {
  const admitted = admittedCidrs(cluster);
  if (isOpenToAll(admitted)) return;
  const own = await context.tools.operatorCidr().catch(() => null);
  if (own === null || admitted.some((cidr) => overlap(cidr, own))) return;
  context.say(
    `note: your address ${own} cannot connect to the nodes (allowed: ${admitted.join(", ")}): ` +
      `run \`${context.commandLine("authorize")}\` to allow it instead of those, or pass --add to keep them`,
  );
}

/** Returns the blocks that may reach the client port, also by rules that were added by hand. */
function admittedCidrs({ group }: DeployedCluster): string[] {
  return (group?.rules ?? []).flatMap((rule) => {
    if (rule.kind === "peers") return [];
    return rule.kind === "clients" ? rule.cidr : (rule.clientCidr ?? []);
  });
}

/** Says which nodes of a private cluster get a public address all the same, and returns their number. */
async function noteSubnetAddresses(context: DeployContext, { nodes }: ClusterRecord): Promise<number> {
  const ids = (await nodesInPublicSubnets(context.account, nodes)).map(({ id }) => id);
  if (ids.length > 0) {
    context.say(
      `note: the subnets of ${ids.join(", ")} give each instance a public address, ` +
        "which is billed; to avoid this, pass --subnets that do not assign public addresses",
    );
  }
  return ids.length;
}

function showPlan(
  context: DeployContext,
  record: ClusterRecord,
  plan: DeployPlan,
  costs: readonly string[],
): void {
  const { account } = context;
  context.say(`Cluster ${account.cluster} in ${account.region}, account ${account.id}:`);
  for (const { id, zone } of record.nodes) context.say(`    ${id} in ${zone}, ${record.instanceType}`);
  context.say(record.hasTokens ? "    clients need a token" : "    clients need no token");
  const folder = backupFolder(account.cluster, record);
  if (folder !== undefined) context.say(`    hourly backups to ${folder}/`);
  if (context.backup !== undefined && isRestoring(record))
    context.say(`    restored from ${context.backup.file}, which has ${plural(context.backup.keys, "key")}`);
  context.say("Steps:");
  context.show(plan.steps);
  for (const line of costs) context.say(line);
}

function summary(context: DeployContext, { steps, notes }: Pick<DeployPlan, "steps" | "notes">): object {
  const { region, id } = context.account;
  return { region, account: id, steps: context.stepsDocument(steps), notes };
}

/** Starts the cluster's backups, if it has any. Resolves with the URL of the backup that this run has taken. */
async function backUp(
  context: DeployContext,
  { requested }: UpOptions,
  cluster: DeployedCluster,
  before: BackupTarget,
): Promise<string | undefined> {
  const folder = backupFolder(context.account.cluster, cluster.record);
  if (folder === undefined) return undefined;
  const request = {
    folder,
    isRequested: (requested.backupTo ?? requested.backupAccount) !== undefined,
    before,
  };
  return (await startBackups(context, cluster, request)) ?? undefined;
}

async function finish(
  context: DeployContext,
  options: UpOptions,
  plan: DeployPlan,
  found: FoundResources,
  before: BackupTarget,
): Promise<number> {
  const { record } = found;
  if (record === null) {
    throw new RaftLiteError(
      "record-missing",
      "the cluster record no longer exists: a concurrent `destroy` is deleting the cluster",
    );
  }
  const cluster: DeployedCluster = { ...found, record };
  // An instance that this run has started may have missed an update.
  refuseMixedReleases(context, cluster);
  const ids = record.nodes.map(({ id }) => id).filter((id) => !plan.lost.includes(id));
  for (const line of nodeLines(cluster)) context.say(line);
  // A cluster that has lost a node needs its backups most, so a change of the bucket alone does not wait for that node.
  const isOnlyBackups =
    (options.requested.backupTo ?? options.requested.backupAccount) !== undefined &&
    plan.steps.every(({ kind }) => /^write-(record|role-policy)$/.test(kind));
  const health = isOnlyBackups ? await showHealth(context, cluster) : null;
  const isDegraded = health !== null && !health.isUnreachable && missing(health, ids) !== "";
  const explain = (error: unknown): never => {
    const hasMoved = before.backupTo !== undefined && before.backupTo !== record.backupTo;
    throw hasMoved ? withWayBack(context, cluster, error, before) : error;
  };
  const ready = isDegraded ? null : await awaitHealth(context, cluster, ids, options.wait).catch(explain);
  if (ready && isRestoring(record) && plan.lost.length === 0) await endRestore(context, cluster);
  const nodes = describeNodes(cluster);
  context.say("");
  for (const line of firstSteps(context, record, `${nodes[0]?.url}`)) context.say(line);
  context.say(
    ready === null
      ? `Not waiting. Run \`${context.commandLine("status")}\` to see when the nodes have elected a leader.`
      : `Run \`${context.commandLine("status")}\` to check the cluster, or \`${context.commandLine("destroy")}\` to delete it.`,
  );
  if (ready === null && isRestoring(record))
    context.say(
      `Run \`${context.commandLine("up")}\` again then, to delete the uploaded copy of the backup.`,
    );
  const isStarting = ready === null && plan.steps.some(({ kind }) => /^(run|start)-instance$/.test(kind));
  if (isStarting && record.backupTo !== undefined)
    context.say(`No backup was taken: run \`${context.commandLine("up")}\` again when the nodes are ready.`);
  const backup = isStarting ? undefined : await backUp(context, options, cluster, before);
  context.document({ ...summary(context, plan), ready, nodes, backup });
  for (const node of plan.lost) refuseLostData(node, found, (words) => context.commandLine(words));
  return 0;
}

/** Returns the commands that fetch the cluster's CA and token, and write a first key. */
function firstSteps(context: DeployContext, { hasTls, hasTokens }: ClusterRecord, url: string): string[] {
  const ca = hasTls ? [`${context.commandLine("ca")} > ca.pem`] : [];
  const write = firstWriteLines(url, { caFile: hasTls ? "ca.pem" : undefined });
  if (!hasTokens) return [...ca, ...write];
  // cmd.exe cannot put a file's content into an argument.
  const curl = process.platform === "win32" ? [] : [`${write[0]} -H "Authorization: Bearer $(cat token)"`];
  return [
    ...ca,
    `${context.commandLine("token")} > token`,
    ...curl,
    context.commandLine('command "SET x=5"'),
  ];
}
