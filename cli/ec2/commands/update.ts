import { messageOf, RaftLiteError } from "../../../shared/errors.ts";
import { OLDEST_PEER } from "../../../shared/release.ts";
import { printable } from "../../../shared/text/printable.ts";
import { setTag } from "../apply/instances.ts";
import { poll } from "../aws/pace.ts";
import { runRemotely } from "../aws/remote.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import type { ClusterHealth } from "../nodes/health.ts";
import { askCluster, othersBehind, showHealth } from "../nodes/health.ts";
import { incompatibleNodes } from "../nodes/releases.ts";
import type { BundleName, ClusterRecord, DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { BUNDLE_TAG } from "../plan/names.ts";
import { instanceOf, planUploads } from "../plan/plan.ts";
import type { DeployStep } from "../plan/steps.ts";
import { bundleText } from "../plan/steps.ts";
import { installLine } from "../plan/user-data.ts";
import { awaitHealth } from "./ready.ts";

export interface UpdateOptions extends CommonOptions {
  readonly rollback?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  /** Seconds to wait for each node. */
  readonly wait: number;
}

/** The installation's timeout. It allows for fetching Node, and for installing a package that Node needs. */
const INSTALL_WITHIN_SECONDS = 300;
/**
 * How long to wait for all other nodes to catch up before a node is updated. With `--wait 0`, the previously updated node
 * may still be starting.
 */
const OTHERS_WITHIN_MS = 30_000;

/**
 * `raft-lite ec2 update`: installs this version and the latest Node on one node at a time, the leader last. Stops at the
 * first failure. If the old and the new release cannot share a cluster, it restarts all nodes without waiting in between.
 */
export function update(options: UpdateOptions, tools: Tools): Promise<number> {
  return DeployContext.run(options, tools, async (context) => {
    const found = await context.existing();
    context.remindOfRenewal(found);
    const { record } = found;
    const wanted = options.rollback ? rolledBack(record) : await updated(context, found);
    const { bundle } = wanted;
    const ids = record.nodes.map(({ id }) => id);
    const outdated = ids.filter((id) => instanceOf(found, id)?.bundle !== bundle.sha256);
    const steps = preparation(found, wanted);
    if (outdated.length === 0 && steps.length === 0) {
      context.say("nothing to do");
      context.document({ bundle, updated: [] });
      return 0;
    }
    const health = await showHealth(context, found);
    const isRolling = incompatibleNodes(found, bundle, health).length === 0;
    if (isRolling) requireInstances(context, outdated, found);
    // `up` refuses to start an instance among mixed releases, so the running instances cannot wait for the others.
    const running = outdated.filter((id) => instanceOf(found, id)?.state === "running");
    const order = leaderLast(running, health);
    showPlan(context, bundle, order, isRolling);
    context.show(steps);
    if (options.dryRun) {
      context.document({ bundle, updated: [], dryRun: true, nodes: order, restartsAll: !isRolling });
      return 0;
    }
    const question = isRolling
      ? `Update ${order.length} of ${ids.length} nodes?`
      : `Restart ${order.length} of ${ids.length} nodes, and interrupt the service?`;
    if (!(await context.mayGoOn(question, options.yes))) return 1;
    await context.apply(found, steps, `${resumeAdvice(context, options)}.`);
    const cluster = { ...found, record: wanted };
    const done: NodeName[] = [];
    for (const id of order) {
      try {
        await updateNode(context, cluster, id, isRolling);
        if (isRolling) await awaitHealth(context, cluster, [id], options.wait);
      } catch (error) {
        throw stopped(context, options, id, done, error);
      }
      done.push(id);
    }
    if (!isRolling) {
      requireInstances(context, ids, cluster);
      await awaitHealth(context, cluster, ids, options.wait);
    }
    context.say(`${done.length === 1 ? "The node now runs" : "The nodes now run"} ${bundleText(bundle)}.`);
    context.document({ bundle, updated: done });
    return 0;
  });
}

function showPlan(
  context: DeployContext,
  bundle: BundleName,
  order: readonly NodeName[],
  isRolling: boolean,
): void {
  if (!isRolling)
    context.say(
      `Releases before ${OLDEST_PEER} cannot run beside later ones, so all nodes restart without waiting for each other. ` +
        "Their data is kept, but the cluster is unavailable until a majority has restarted.",
    );
  const transfer = isRolling && order.length > 1 ? "; the leader transfers leadership before it stops" : "";
  context.say(`${bundleText(bundle)} for ${order.join(", then ")}${transfer}:`);
}

async function updated(context: DeployContext, cluster: DeployedCluster): Promise<ClusterRecord> {
  const { record } = cluster;
  const bundle = await context.archives.latest(record.bundle.node);
  if (bundle.sha256 === record.bundle.sha256) return record;
  return { ...record, bundle, previousBundle: bundleBefore(cluster, bundle.sha256), isRolledBack: false };
}

/**
 * Chooses the release that a later rollback returns to: the one that most nodes run. So a release whose rollout stopped at
 * the first node is not chosen.
 */
function bundleBefore(cluster: DeployedCluster, next: string): BundleName {
  const { nodes, bundle, previousBundle } = cluster.record;
  if (previousBundle === null || previousBundle.sha256 === next) return bundle;
  const running = ({ sha256 }: BundleName): number =>
    nodes.filter(({ id }) => instanceOf(cluster, id)?.bundle === sha256).length;
  return running(previousBundle) > running(bundle) ? previousBundle : bundle;
}

function rolledBack(record: ClusterRecord): ClusterRecord {
  if (record.isRolledBack) return record;
  if (record.previousBundle === null) {
    throw new RaftLiteError(
      "nothing-before",
      "nothing to roll back to: the cluster has not been updated yet",
    );
  }
  return { ...record, bundle: record.previousBundle, previousBundle: record.bundle, isRolledBack: true };
}

/** Plans the steps before an update. The bundle is uploaded first, so that the cluster's record never names a missing bundle. */
function preparation(found: DeployedCluster, wanted: ClusterRecord): DeployStep[] {
  const steps = planUploads(wanted.bundle, found);
  if (wanted !== found.record) steps.push({ kind: "write-record", record: wanted, isNew: false });
  return steps;
}

/**
 * Sorts nodes for an update, the leader last. Nodes that are down come first: stopping them costs nothing, and the new
 * version may repair them.
 */
function leaderLast(nodes: readonly NodeName[], { nodes: health, view }: ClusterHealth): NodeName[] {
  const rank = (id: NodeName): number => {
    if (id === view.leader?.node) return 2;
    return health.some((node) => node.id === id && node.status === null) ? 0 : 1;
  };
  return nodes.toSorted((a, b) => rank(a) - rank(b));
}

function requireInstances(context: DeployContext, nodes: readonly NodeName[], found: DeployedCluster): void {
  const id = nodes.find((one) => instanceOf(found, one)?.state !== "running");
  if (id === undefined) return;
  if (instanceOf(found, id)?.state === "pending")
    throw new RaftLiteError(
      "node-incomplete",
      `the instance of ${id} is still starting: try again in a minute`,
    );
  throw new RaftLiteError(
    "node-incomplete",
    `${id} has no running instance: run \`${context.commandLine("up")}\` first`,
  );
}

async function updateNode(
  context: DeployContext,
  cluster: DeployedCluster,
  id: NodeName,
  isRolling: boolean,
): Promise<void> {
  const { bundle } = cluster.record;
  const instance = instanceOf(cluster, id)!;
  await context.progress.task(`~ ${bundle.version} on ${id}`, async (note) => {
    if (isRolling) {
      note("check the other nodes");
      await requireOthers(context, cluster, id);
    }
    note("install");
    await install(context, instance.id, bundle);
    await setTag(context.account, instance.id, BUNDLE_TAG, bundle.sha256);
  });
}

/** Throws unless all other nodes have caught up, so that two are never down at once. */
async function requireOthers(context: DeployContext, cluster: DeployedCluster, id: NodeName): Promise<void> {
  const findBehind = async (): Promise<string> => {
    const health = await askCluster(context, cluster);
    return health.isUnreachable ? "" : othersBehind(health, id).join(", ");
  };
  const until = (behind: string): boolean => behind === "";
  const behind = await poll(context.tools.pace, findBehind, { withinMs: OTHERS_WITHIN_MS, until });
  if (behind !== "")
    throw new RaftLiteError("others-not-ready", `${behind}, and only one node may be down at a time`);
}

async function install(context: DeployContext, instanceId: string, bundle: BundleName): Promise<void> {
  const { account } = context;
  const source = { bucket: account.names.bucket, sha256: bundle.sha256 };
  const result = await runRemotely(account, instanceId, {
    what: bundle.version,
    lines: [installLine(source, account.region)],
    withinSeconds: INSTALL_WITHIN_SECONDS,
  });
  if (result.status === "Success") return;
  const lines = `${result.stdout}\n${result.stderr}`.split(/\r?\n/);
  const said = lines.filter((line) => line.trim() !== "").slice(-5);
  for (const line of said) context.say(`    ${printable(line)}`);
  throw new RaftLiteError("install-failed", `${result.status}: ${printable(said.at(-1) ?? "no output")}`);
}

function resumeAdvice(context: DeployContext, { rollback }: UpdateOptions): string {
  return `Run \`${context.commandLine(rollback ? "update --rollback" : "update")}\` to resume`;
}

function stopped(
  context: DeployContext,
  options: UpdateOptions,
  id: NodeName,
  done: readonly NodeName[],
  error: unknown,
): RaftLiteError {
  const before = done.length === 0 ? "no earlier node was changed" : `${done.join(", ")} already updated`;
  const back = options.rollback ? "" : `, or \`${context.commandLine("update --rollback")}\` to roll back`;
  return new RaftLiteError(
    "update-stopped",
    `stopped at ${id} (${before}): ${messageOf(error)}. ${resumeAdvice(context, options)}${back}`,
    { cause: error },
  );
}
