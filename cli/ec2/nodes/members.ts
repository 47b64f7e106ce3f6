import { RaftLiteError } from "../../../shared/errors.ts";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import { parseJson } from "../../../shared/util/json.ts";
import { askOnInstance } from "../aws/remote.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import type { ClusterRecord, DeployedCluster, PlacedNode } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { isNodeId, nextNodeId } from "../plan/names.ts";
import type { ClusterHealth } from "./health.ts";
import { urlOf } from "./health.ts";

type Members = readonly MemberStatus[];

/** Fetches the member list from any node but `except`. Returns null if no node provides it. */
function askMembers(
  context: DeployContext,
  cluster: DeployedCluster,
  except?: NodeName,
): Promise<Members | null> {
  const asked = cluster.record.nodes.filter(({ id }) => id !== except);
  const answers = asked.map(({ id }) => askNode(context, cluster, id));
  return Promise.any(answers).catch(({ errors }: AggregateError) => {
    const unforeseen = errors.find((one) => !(one instanceof RaftLiteError));
    if (unforeseen !== undefined) throw unforeseen;
    return null;
  });
}

async function askNode(
  { account, tools, token }: DeployContext,
  cluster: DeployedCluster,
  id: NodeName,
): Promise<Members> {
  const url = urlOf(cluster, id);
  if (url === null) throw new RaftLiteError("unreachable", `${id} has no address`);
  return tools.members(url, token).catch(async (error: unknown) => {
    const output = await askOnInstance(account, cluster, id, "members", (node) => [`${node}/v1/members`]);
    if (output === null) throw error;
    const members = parseJson(output);
    if (Array.isArray(members)) return members;
    throw new RaftLiteError("unreachable", `${id} cannot list members`);
  });
}

/**
 * Sets `isFounded` in the cluster's record once all of its nodes are members. Instances launched after that are told to
 * join. Earlier instances may still have to bootstrap the cluster.
 */
export async function markBootstrapped(
  context: DeployContext,
  cluster: DeployedCluster,
): Promise<ClusterRecord> {
  const { record } = cluster;
  if (record.isFounded) return record;
  const members = await context.progress.task("list the members", () => askMembers(context, cluster));
  const isFounded = record.nodes.every(({ id }) => members?.some((member) => member.id === id));
  return isFounded ? { ...record, isFounded } : record;
}

/** Adds nodes to the record until it has `count`, each in the zone that has the fewest. Throws `not-founded`. */
export async function withMoreNodes(
  context: DeployContext,
  cluster: DeployedCluster,
  count: number,
): Promise<ClusterRecord> {
  const members = await requireMembers(context, cluster);
  const nodes = [...cluster.record.nodes];
  const countIn = (zone: string): number => nodes.filter((one) => one.zone === zone).length;
  while (nodes.length < count) {
    const [emptiest] = nodes.toSorted((a, b) => countIn(a.zone) - countIn(b.zone));
    nodes.push(newcomer(emptiest!, newId(nodes, members), null));
  }
  return { ...cluster.record, nodes, isFounded: true };
}

/** The updated record, and the id of the replacement node. */
export interface Replacement {
  readonly record: ClusterRecord;
  readonly node: NodeName;
}

/** Replaces the node `lost`, whose data is gone, with a new node in the cluster's record. Throws `not-founded`. */
export async function withNewNode(
  context: DeployContext,
  cluster: DeployedCluster,
  lost: NodeName,
): Promise<Replacement> {
  const { record } = cluster;
  const members = await requireMembers(context, cluster, lost);
  const id = newId(record.nodes, members);
  // The lost node may itself be a replacement that never joined. Then the new node replaces the original member.
  const isMember = (one: NodeName | null): boolean => members.some((member) => member.id === one);
  const nodes = record.nodes.map((one) => {
    if (one.id !== lost) return one;
    return newcomer(one, id, [lost, one.joins?.replaces ?? null].find(isMember) ?? null);
  });
  return { record: { ...record, nodes, isFounded: true }, node: id };
}

/**
 * Returns the member list. Throws `not-founded` unless all of the cluster's initial nodes are members, because only then
 * does a cluster admit new nodes.
 */
export async function requireMembers(
  context: DeployContext,
  cluster: DeployedCluster,
  except?: NodeName,
): Promise<Members> {
  const members = await context.progress.task("list the members", () => askMembers(context, cluster, except));
  // Ignore a node that rejoins under its old id, because it is temporarily not a member.
  const initialMembers = cluster.record.nodes.filter(({ joins, rejoin }) => !joins && !rejoin);
  const missing = initialMembers.filter(({ id }) => !members?.some((member) => member.id === id));
  if (members !== null && missing.length === 0) return members;
  const why =
    members === null
      ? "no node returned the member list"
      : `${missing.map(({ id }) => id).join(", ")} never joined the cluster`;
  throw new RaftLiteError(
    "not-founded",
    `a new node can only join a fully formed cluster that is serving requests, but ${why}: see \`${context.commandLine("status")}\``,
  );
}

function newId(nodes: readonly PlacedNode[], members: Members): NodeName {
  return nextNodeId([...nodes, ...members].map(({ id }) => id).filter(isNodeId));
}

function newcomer({ subnetId, zone }: PlacedNode, id: NodeName, replaces: NodeName | null): PlacedNode {
  return { id, subnetId, zone, privateAddress: null, joins: { replaces } };
}

/** Returns a message about the added or rejoining nodes in `ids` that are not voters yet, or "" if there are none. */
export async function lackingMembers(
  context: DeployContext,
  cluster: DeployedCluster,
  ids: readonly NodeName[],
  health: ClusterHealth,
): Promise<string> {
  const added = cluster.record.nodes.filter(({ id, joins, rejoin }) => (joins || rejoin) && ids.includes(id));
  const lacking: string[] = [];
  for (const { id, rejoin } of added) {
    // Ignore the member list until a rejoining node has the cluster's log, because until then the list shows the old member
    // under the same id.
    const own = health.nodes.find((node) => node.id === id)?.status;
    // The node that has restored a backup is at first the only one that can answer.
    const except = !rejoin && cluster.record.restore?.node === id ? undefined : id;
    const members =
      rejoin && own?.clusterId === undefined ? null : await askMembers(context, cluster, except);
    if (!members?.some((one) => one.id === id && one.role === "voter"))
      lacking.push(`${id}: not a member yet`);
  }
  return lacking.join(", ");
}
