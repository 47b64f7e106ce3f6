import { RaftLiteError } from "../../../shared/errors.ts";
import { poll } from "../aws/pace.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import type { ClusterHealth } from "../nodes/health.ts";
import { askCluster, missing, showHealth } from "../nodes/health.ts";
import { startNode } from "../nodes/node-service.ts";
import { refuseMixedReleases } from "../nodes/releases.ts";
import type { DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { requireNode } from "./replace.ts";

export interface Ec2StartOptions extends CommonOptions {
  /** Default: every stopped node. */
  readonly node?: string | undefined;
}

const ANSWER_WITHIN_MS = 60_000;

/** `raft-lite ec2 start [NODE]`: starts nodes that `stop` has crashed, and waits until they are back. */
export function start(options: Ec2StartOptions, tools: Tools): Promise<number> {
  return DeployContext.run(options, tools, async (context) => {
    const cluster = await context.existing();
    refuseMixedReleases(context, cluster);
    const ids =
      options.node === undefined
        ? silentNodes(await showHealth(context, cluster))
        : [requireNode(options.node, cluster)];
    const started: NodeName[] = [];
    // One node that cannot be started must not keep the others down.
    const outcomes = await Promise.allSettled(
      ids.map(async (id) => {
        if (await context.progress.task(`start ${id}`, () => startNode(context, cluster, id)))
          started.push(id);
      }),
    );
    const [failure, ...further] = outcomes.filter((outcome) => outcome.status === "rejected");
    for (const { reason } of further) context.say(String((reason as Error).message));
    if (failure !== undefined) throw failure.reason;
    started.sort();
    if (started.length === 0)
      context.say(options.node === undefined ? "No node is stopped." : `${ids[0]} is already running.`);
    else await awaitReturn(context, cluster, started);
    context.document({ started });
    return 0;
  });
}

function silentNodes({ nodes }: ClusterHealth): NodeName[] {
  return nodes.filter(({ status }) => status === null).map(({ id }) => id);
}

/** Waits until the nodes answer and, if a majority runs, have caught up. Throws `not-ready` if one does not answer. */
async function awaitReturn(
  context: DeployContext,
  cluster: DeployedCluster,
  ids: readonly NodeName[],
): Promise<void> {
  const isBack = (health: ClusterHealth): boolean => {
    const silent = silentNodes(health);
    const lacksMajority = silent.length * 2 >= health.nodes.length;
    return lacksMajority ? !ids.some((id) => silent.includes(id)) : missing(health, ids) === "";
  };
  const health = await context.progress.task(`wait for ${ids.join(", ")}`, () =>
    poll(context.tools.pace, () => askCluster(context, cluster), {
      withinMs: ANSWER_WITHIN_MS,
      maxMs: 2_000,
      until: isBack,
    }),
  );
  const silent = health.nodes.find(({ id, status }) => ids.includes(id) && status === null);
  if (silent !== undefined) {
    throw new RaftLiteError(
      "not-ready",
      `${silent.id} was started but is not reachable (${silent.reason}): see \`${context.commandLine(`logs --node ${silent.id}`)}\`; ` +
        `if your IP address has changed, run \`${context.commandLine("authorize")}\``,
    );
  }
  context.say(`Started ${ids.join(", ")}: ${missing(health, ids) || health.view.summary}`);
}
