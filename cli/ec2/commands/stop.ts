import { RaftLiteError } from "../../../shared/errors.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import type { ClusterHealth } from "../nodes/health.ts";
import { othersBehind, showHealth } from "../nodes/health.ts";
import { killNode } from "../nodes/node-service.ts";
import type { NodeName } from "../plan/names.ts";
import { requireNode } from "./replace.ts";

export interface Ec2StopOptions extends CommonOptions {
  /** A node's id, or `leader`. */
  readonly node: string;
  readonly force?: boolean;
}

/** `raft-lite ec2 stop NODE`: crashes a node with SIGKILL, and keeps it down. Its instance goes on running. */
export function stop(options: Ec2StopOptions, tools: Tools): Promise<number> {
  return DeployContext.run(options, tools, async (context) => {
    const cluster = await context.existing();
    const named = options.node.toLowerCase() === "leader" ? null : requireNode(options.node, cluster);
    const health = await showHealth(context, cluster);
    const node = named ?? requireLeader(context, health);
    if (!options.force) requireMajority(context, health, node);
    await context.progress.task(`kill -9 ${node}`, () => killNode(context, cluster, node));
    const wasLeader = health.view.leader?.node === node;
    context.say(
      `${node}${wasLeader ? ", the leader," : ""} is stopped, and its instance is still billed. ` +
        `Run \`${context.commandLine(`start ${node}`)}\` to restart it.`,
    );
    context.document({ node, wasLeader });
    return 0;
  });
}

function requireLeader(context: DeployContext, health: ClusterHealth): NodeName {
  const { leader, summary } = health.view;
  if (leader !== null && health.nodes.some(({ id }) => id === leader.node)) return leader.node;
  const why = health.isUnreachable ? unreachableText(context) : summary;
  throw new RaftLiteError(
    "no-leader",
    `no leader found (${why}): specify a node, such as ${health.nodes[0]?.id}`,
  );
}

/** Throws unless the voters other than `node` that have caught up are a majority. */
function requireMajority(context: DeployContext, health: ClusterHealth, node: NodeName): void {
  const voters = health.nodes.filter(({ status }) => !status?.isLearner);
  const behind = othersBehind({ ...health, nodes: voters }, node);
  const left = voters.filter(({ id }) => id !== node).length - behind.length;
  if (left * 2 > voters.length) return;
  throw new RaftLiteError(
    "majority-in-danger",
    health.isUnreachable
      ? `cannot tell whether a majority would remain without ${node} (${unreachableText(context)}). Pass --force to stop it anyway`
      : `the cluster would have no majority without ${node} (${behind.join(", ")}): ` +
          `run \`${context.commandLine("start")}\` first, or use --force`,
  );
}

function unreachableText(context: DeployContext): string {
  return `no node is reachable; if your IP address has changed, run \`${context.commandLine("authorize")}\``;
}
