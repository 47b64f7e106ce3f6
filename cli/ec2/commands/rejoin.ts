import { RaftLiteError } from "../../../shared/errors.ts";
import { mayBePeer, OLDEST_PEER } from "../../../shared/release.ts";
import { discover } from "../aws/discover.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import type { ClusterHealth } from "../nodes/health.ts";
import { isRefusedForItsData, othersBehind, showHealth } from "../nodes/health.ts";
import { requireMembers } from "../nodes/members.ts";
import type { ClusterRecord, DeployedCluster, FoundResources, Rejoin } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { hasLostData, instanceOf, rejoinOf, volumeOf, withoutInstances } from "../plan/plan.ts";
import type { DeployStep } from "../plan/steps.ts";
import { preflight } from "../preflight/preflight.ts";
import { awaitHealth, nodeLines } from "./ready.ts";
import type { ReplaceOptions } from "./replacing.ts";
import { refuseSecondReplacement, stepsFor, USUAL_WAIT_SECONDS, withInstanceType } from "./replacing.ts";

/**
 * How long the node on a new instance may take to respond. After that time, rerunning `replace --keep-id` starts the
 * replacement over.
 */
const STARTS_WITHIN_MS = 600_000;
/** A member that the leader has heard within this time is healthy, even if it does not answer this machine. */
const HEARD_WITHIN_MS = 2_000;

type Asked = Extract<Rejoin, { stage: "asked" }>;

/**
 * `raft-lite ec2 replace NODE --keep-id`: the node rejoins with its id, its addresses and an empty volume. The record stores
 * the progress (`Rejoin` in model.ts), so that rerunning the command resumes after an interruption.
 */
export async function rejoin(
  context: DeployContext,
  options: ReplaceOptions,
  found: DeployedCluster,
  node: NodeName,
): Promise<number> {
  const health = await showHealth(context, found);
  const last = rejoinOf(found, node);
  if (last?.stage === "launched" && isUnderWay(context, found, health, node, last.instance)) {
    context.say(`Resuming with ${last.instance}, which an earlier run launched for ${node}.`);
    const steps = stepsFor(context, found.record, found, [node], node);
    await context.apply(found, steps, goOn(context, node));
    return finish(context, options, found.record, node, steps);
  }
  if (last?.stage === "done" && takesPart(health, node) && !options.force) {
    context.say(
      `${node} has already rejoined and is healthy. Pass --force to give it an empty volume again.`,
    );
    return finish(context, options, found.record, node, []);
  }
  await requirePossible(context, found, health, node, options.force || last?.stage === "asked");
  if (!options.force) refuseSecondReplacement(context, node, found);
  const asked: Asked = last?.stage === "asked" ? last : newRequest(found, node);
  const typed = await withInstanceType(context, found.record, node, options.instanceType);
  const record = withRejoin({ ...typed, isFounded: true }, node, asked);
  const freed = withoutOld(found, asked);
  const steps = plan(context, record, found, node, asked);
  await preflight(context.account, { ...freed, record });
  context.say(
    `${node} will rejoin with the same id and addresses, and an empty data volume (${record.instanceType}):`,
  );
  context.show(steps);
  if (
    !(await context.mayGoOn(
      `Discard the data of ${node} and copy it again from the other nodes?`,
      options.yes,
    ))
  )
    return 1;
  // Attach the new volume only after the cluster's record has moved from stage `asked` to `launched`. A rerun that finds the
  // stage `asked` can then rely on the node having no data.
  const attaching = steps.filter(({ kind }) => kind === "attach-volume");
  const before = steps.filter((step) => !attaching.includes(step));
  const started = await context.apply({ ...found, volumes: freed.volumes }, before, goOn(context, node));
  const instance = instanceOf(started, node)!.id;
  const launched = withRejoin(started.record!, node, { count: asked.count, stage: "launched", instance });
  await context.apply(started, [writing(launched), ...attaching], goOn(context, node));
  return finish(context, options, launched, node, steps);
}

/** Waits until the new node is a voter, and notes that in the record. */
async function finish(
  context: DeployContext,
  options: ReplaceOptions,
  record: ClusterRecord,
  node: NodeName,
  steps: readonly DeployStep[],
): Promise<number> {
  const after = { ...(await discover(context.account)), record };
  for (const line of nodeLines(after)) context.say(line);
  const ready = await awaitHealth(context, after, [node], options.wait ?? USUAL_WAIT_SECONDS);
  const { count, stage } = rejoinOf(after, node)!;
  if (ready && stage !== "done") {
    await context.apply(
      after,
      [writing(withRejoin(record, node, { count, stage: "done" }))],
      goOn(context, node),
    );
  }
  context.say(
    ready === null
      ? `Not waiting. Run \`${context.commandLine("status")}\` to see when ${node} is back.`
      : `${node} is a voter again.`,
  );
  const instance = instanceOf(after, node)?.id ?? null;
  context.document({ node, replaces: node, instance, ready, steps: context.stepsDocument(steps) });
  return 0;
}

/** Whether an earlier run's replacement can be resumed: the node has rejoined on the instance `launched`, or may still do so. */
function isUnderWay(
  context: DeployContext,
  found: DeployedCluster,
  health: ClusterHealth,
  node: NodeName,
  launched: string,
): boolean {
  const instance = instanceOf(found, node);
  if (instance?.id !== launched || instance.state === "shutting-down" || hasLostData(node, found))
    return false;
  if (volumeOf(found, node)?.instanceId === null) return true;
  if (statusOf(health, node) !== null) return !isRefusedForItsData(health, node);
  return context.tools.wallTime() - Date.parse(instance.launchedAt ?? "") < STARTS_WITHIN_MS;
}

function statusOf({ nodes }: ClusterHealth, node: NodeName) {
  return nodes.find(({ id }) => id === node)?.status ?? null;
}

/** Whether the node has a cluster's log and reports no problem. It may still be lagging. */
function takesPart(health: ClusterHealth, node: NodeName): boolean {
  const status = statusOf(health, node);
  return status?.clusterId !== undefined && status.problem === null;
}

/** Throws if the cluster would not accept the node again, or if the request looks like a mistake. */
async function requirePossible(
  context: DeployContext,
  found: DeployedCluster,
  health: ClusterHealth,
  node: NodeName,
  evenIfWell: boolean,
): Promise<void> {
  const line = (words: string): string => `\`${context.commandLine(words)}\``;
  const { version } = found.record.bundle;
  if (!mayBePeer(version)) {
    throw new RaftLiteError(
      "level-too-low",
      `keeping a node's id needs release ${OLDEST_PEER} or later, and the cluster runs ${version}: ` +
        `run ${line("update")} first, or ${line(`replace ${node} --new-node`)} to replace it with a new node`,
    );
  }
  requireMajority(context, health, node);
  const members = await requireMembers(context, found, node);
  const member = members.find(({ id }) => id === node);
  if (member === undefined && rejoinOf(found, node) === undefined) {
    throw new RaftLiteError(
      "not-a-member",
      `${node} is not a member of the cluster, so it has no id to keep: ` +
        `run ${line(`replace ${node} --new-node`)} to replace it with a new node`,
    );
  }
  const isHeard = statusOf(health, node) === null && (member?.contactMs ?? Infinity) < HEARD_WITHIN_MS;
  if (!evenIfWell && (takesPart(health, node) || isHeard)) {
    throw new RaftLiteError(
      "node-is-well",
      `${node} is an active member, and --keep-id would discard its data: ` +
        `run ${line(`replace ${node}`)} to move its data to a new instance, or pass --force to start it empty`,
    );
  }
}

/** Throws unless the other nodes form a majority, which is needed to remove the old member. No flag overrides this check. */
function requireMajority(context: DeployContext, health: ClusterHealth, node: NodeName): void {
  const ill = othersBehind(health, node);
  if ((health.nodes.length - 1 - ill.length) * 2 > health.nodes.length && health.view.quorum) return;
  const why = health.isUnreachable
    ? `no node is reachable. If your IP address has changed, run \`${context.commandLine("authorize")}\``
    : `${ill.join(", ") || health.view.summary}. Repair those nodes first: ` +
      `\`${context.commandLine("up")}\` restores every node that still has its volume`;
  throw new RaftLiteError(
    "majority-in-danger",
    `${node} cannot rejoin unless the other nodes have a majority: ${why}`,
  );
}

/**
 * Returns the first stage of a `replace --keep-id`, which names the instance to terminate and the volumes to retire. It
 * names every volume tagged with the node's id, because a copy from an EBS snapshot may have that tag too.
 */
function newRequest(found: DeployedCluster, node: NodeName): Asked {
  return {
    count: (rejoinOf(found, node)?.count ?? 0) + 1,
    stage: "asked",
    oldInstance: instanceOf(found, node)?.id ?? null,
    oldVolumes: found.volumes.filter((one) => one.node === node).map(({ id }) => id),
  };
}

function withoutOld(found: FoundResources, { oldInstance, oldVolumes }: Asked): FoundResources {
  const volumes = found.volumes.filter(({ id }) => !oldVolumes.includes(id));
  return withoutInstances({ ...found, volumes }, [oldInstance ?? ""]);
}

/**
 * Plans the steps of `replace --keep-id`. The ids of the old instance and volumes are stored in the cluster's record first,
 * so that a rerun after an interruption does not mistake their replacements for them.
 */
function plan(
  context: DeployContext,
  record: ClusterRecord,
  found: FoundResources,
  node: NodeName,
  asked: Asked,
): DeployStep[] {
  const instances = found.instances.filter(({ id }) => id === asked.oldInstance);
  const volumes = found.volumes.filter((one) => one.node === node && asked.oldVolumes.includes(one.id));
  const making = stepsFor(context, record, withoutOld(found, asked), [node], node);
  return [
    ...making.filter(({ kind }) => kind === "write-record"),
    ...(instances.length > 0 ? [{ kind: "terminate-instances" as const, instances }] : []),
    ...volumes.map(({ id: volumeId }): DeployStep => ({ kind: "retire-volume", node, volumeId })),
    ...making.filter(({ kind }) => kind !== "write-record"),
  ];
}

function withRejoin(record: ClusterRecord, node: NodeName, rejoin: Rejoin): ClusterRecord {
  return { ...record, nodes: record.nodes.map((one) => (one.id === node ? { ...one, rejoin } : one)) };
}

function writing(record: ClusterRecord): DeployStep {
  return { kind: "write-record", record, isNew: false };
}

function goOn(context: DeployContext, node: NodeName): string {
  return `Run \`${context.commandLine(`replace ${node} --keep-id`)}\` to resume.`;
}
