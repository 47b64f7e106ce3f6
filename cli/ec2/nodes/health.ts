import { messageOf } from "../../../shared/errors.ts";
import { advisesReplacing } from "../../../shared/protocol/released-texts.ts";
import { parseJson } from "../../../shared/util/json.ts";
import type { ClusterView } from "../../support/cluster/cluster-view.ts";
import { assessCluster, lagOf } from "../../support/cluster/cluster-view.ts";
import type { NodeReport, ReportedStatus } from "../../support/cluster/node-report.ts";
import { readStatus } from "../../support/cluster/node-report.ts";
import { askOnInstance } from "../aws/remote.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import type { DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { CLIENT_PORT } from "../plan/names.ts";
import { addressOf, instanceOf, interfaceOf } from "../plan/plan.ts";

/** How many entries a node may lag behind the leader and still count as caught up. Some lag is normal while writes arrive. */
const CAUGHT_UP_LAG = 1_000;

/** A node's answer, or why there is none. */
export interface NodeHealth {
  readonly id: NodeName;
  /** null if the node has no address. */
  readonly url: string | null;
  readonly status: ReportedStatus | null;
  readonly reason: string;
  /** Raft entries behind the leader; null: not known. */
  readonly lag: number | null;
}

export interface ClusterHealth {
  readonly nodes: readonly NodeHealth[];
  readonly view: ClusterView;
  /** No node answers this machine. */
  readonly isUnreachable: boolean;
}

/** The URL by which clients reach a node; null where it has no address. */
export function urlOf(cluster: DeployedCluster, id: NodeName): string | null {
  const address = cluster.record.isPrivate
    ? interfaceOf(cluster, id)?.privateAddress
    : addressOf(cluster, id)?.address;
  const scheme = cluster.record.hasTls ? "https" : "http";
  return address === undefined ? null : `${scheme}://${address}:${CLIENT_PORT}`;
}

/** Runs `askCluster` as a task in the progress display. */
export function showHealth(context: DeployContext, cluster: DeployedCluster): Promise<ClusterHealth> {
  return context.progress.task("query the nodes", () => askCluster(context, cluster));
}

/** Requests the status of all nodes in parallel. */
export async function askCluster(context: DeployContext, cluster: DeployedCluster): Promise<ClusterHealth> {
  const ids = cluster.record.nodes.map(({ id }) => id);
  const reports = await Promise.all(ids.map((id) => askNode(context, cluster, id)));
  const view = assessCluster(reports);
  const nodes = ids.map((id, at): NodeHealth => {
    const report = reports[at]!;
    const { status } = report;
    const silent = { id, url: report.url || null, status: null, lag: null };
    if (status === null) return { ...silent, reason: report.reason };
    if (status.node !== id) return { ...silent, reason: `responds as a different node, ${status.node}` };
    const lag = status.quiet ? 0 : lagOf(status, view.leader);
    return { id, url: report.url, status, reason: status.problem ?? "", lag };
  });
  return { nodes, view, isUnreachable: nodes.every(({ status }) => status === null) };
}

async function askNode(
  { account, tools, token }: DeployContext,
  cluster: DeployedCluster,
  id: NodeName,
): Promise<NodeReport> {
  const url = urlOf(cluster, id);
  if (url === null) return { url: "", status: null, reason: "has no address" };
  const report = await tools.report(url, token);
  if (report.status !== null) return report;
  if (report.isDenied && cluster.record.hasTokens) {
    const reason = `does not accept the stored tokens: run \`${account.commandLine("token --set FILE")}\``;
    return { ...report, reason };
  }
  try {
    const output = await askOnInstance(account, cluster, id, "status", (node) => [
      `${node}'/status?log=0'; echo`,
      `--output /dev/null --write-out '%{http_code}' ${node}/health`,
    ]);
    if (output === null) return report;
    const [body = "", health = ""] = output.split("\n");
    const status = readStatus(parseJson(body));
    if (status !== null) return { url, status, healthy: health.trim() === "200" };
    return { url, status, reason: "the node does not respond on its own instance either" };
  } catch (error) {
    return { url, status: null, reason: messageOf(error) };
  }
}

/** Whether the node responds, reports no problem, and has nearly all of the leader's entries. */
function isCaughtUp({ status, lag }: NodeHealth): boolean {
  if (status?.lacksEntries) return false;
  return status !== null && status.problem === null && lag !== null && lag <= CAUGHT_UP_LAG;
}

/**
 * Whether the node reports that its data directory was wiped or is an older copy. This is detected from the node's `problem`
 * text, which then ends with the advice `--replace ID`.
 */
export function isRefusedForItsData({ nodes }: ClusterHealth, id: NodeName): boolean {
  return nodes.some((node) => node.id === id && advisesReplacing(node.status?.problem ?? "", id));
}

/**
 * Returns advice for repairing a node whose data volume is wiped or damaged, or null if nothing suggests that. The node
 * cannot always report the problem: it exits at each start if the volume is damaged, or if it is wiped and the node has
 * `--join`. So for a silent node on a running instance, the advice is to check `ec2 logs` first.
 */
export function badVolumeText(
  context: DeployContext,
  cluster: DeployedCluster,
  health: ClusterHealth,
  id: NodeName,
): string | null {
  const line = (words: string): string => `\`${context.commandLine(words)}\``;
  const remedy = `run ${line(`replace ${id} --keep-id`)} to rejoin it with the same id and addresses, or use --new-node instead to replace it with a new node`;
  if (isRefusedForItsData(health, id))
    return `the data volume of ${id} was wiped or is an older copy: ${remedy}`;
  const isSilent = health.nodes.some((node) => node.id === id && node.status === null);
  if (!isSilent || !health.view.quorum || instanceOf(cluster, id)?.state !== "running") return null;
  return `if ${id} was stopped, run ${line(`start ${id}`)}; if ${line(`logs --node ${id}`)} shows that its data was wiped or is damaged, ${remedy}`;
}

/** Returns a message for each node other than `node` that has not caught up. */
export function othersBehind({ nodes }: ClusterHealth, node: NodeName): string[] {
  const behind = nodes.filter((other) => other.id !== node && !isCaughtUp(other));
  return behind.map(({ id, reason }) => (reason ? `${id} is not ready (${reason})` : `${id} is behind`));
}

/** Returns why the cluster is not ready, or "" if there is a leader and the nodes in `ids` have caught up. */
export function missing({ nodes, view }: ClusterHealth, ids: readonly NodeName[]): string {
  const wanted = nodes.filter(({ id }) => ids.includes(id));
  const silent = wanted.filter(({ status }) => status === null);
  if (silent.length > 0) return silent.map(({ id, reason }) => `${id}: ${reason}`).join(", ");
  if (!view.quorum) return view.summary;
  return wanted
    .filter((node) => !isCaughtUp(node))
    .map(({ id, lag, reason }) => {
      const behind = lag === null ? "not connected yet" : `${lag} entries behind`;
      return `${id}: ${reason || behind}`;
    })
    .join(", ");
}
