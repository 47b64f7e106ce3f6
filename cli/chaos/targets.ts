import { setTimeout as sleep } from "node:timers/promises";
import { RaftLiteError } from "../../shared/errors.ts";
import type { ChaosState } from "../../shared/protocol/chaos.ts";
import { fieldsOf } from "../../shared/util/json.ts";
import type { JsonReply, JsonRequest } from "../support/cluster/http-json.ts";
import { firstReached } from "../support/cluster/http-json.ts";
import { readStatus } from "../support/cluster/node-report.ts";
import { isGivenServer, relayAt } from "../support/cluster/relay.ts";
import { failure } from "../support/cluster/reply-text.ts";

export type Ask = (url: string, request?: Partial<JsonRequest>) => Promise<JsonReply>;

/** A node as `raft-lite chaos` reaches it. */
export interface ChaosTarget {
  readonly id: string;
  /**
   * Base URLs of the node's chaos routes, in the order to try: the node's own address, then a path on the node that the user
   * gave with `--url`.
   */
  readonly urls: readonly string[];
}

const START_TIMEOUT_MS = 10_000;

interface ChaosCluster {
  readonly nodes: readonly ChaosTarget[];
  /** The id of the queried node, or null if that node is stopped or its Raft group has not been created yet. */
  readonly asked: string | null;
  /** The leader according to the queried node. */
  readonly leader: string | null;
}

/**
 * Discovers the cluster of the node or Cloudflare Worker at `url`. If that node is stopped and its response lists no
 * members, the node id `named` is assumed to be a member.
 */
export async function findCluster(ask: Ask, url: string, named: string | undefined): Promise<ChaosCluster> {
  // Limit the server's timeout to 3 s. If all members of a Raft group are stopped, the Cloudflare Worker retries for the
  // whole timeout before it responds with `stopped`.
  const reply = await ask(`${url}/status?log=0&timeout=3s`, { method: "GET" });
  const { code, nodes, raft } = fieldsOf(reply.body);
  if (code === "stopped" || code === "no-group") {
    // The Raft group does not exist, so it has no leader. Fail now, because the command that `findLeader` sends would create
    // the group.
    if (code === "no-group" && named === "leader") throw failure(url, reply);
    const ids = Array.isArray(nodes) ? nodes.map(String) : [named ?? url.slice(url.lastIndexOf("/") + 1)];
    const own = ids.find((id) => url.endsWith(`/${id}`));
    const base = own === undefined || (await isGroupUrl(ask, url)) ? url : url.slice(0, -own.length - 1);
    return { nodes: ids.map((id) => ({ id, urls: [`${base}/${id}`] })), asked: null, leader: null };
  }
  const status = readStatus(reply.body);
  if (status === null) throw failure(url, reply);
  const all = [{ id: status.node, address: String(fieldsOf(raft).address) }, ...status.peers];
  const targets = all.flatMap(({ id, address }) =>
    id === null ? [] : { id, urls: [address, `${url}/${id}`] },
  );
  return { nodes: targets.sort((a, b) => (a.id < b.id ? -1 : 1)), asked: status.node, leader: status.leader };
}

/**
 * Replaces each node's advertised address with a URL from `given` that reaches the node. The token is sent only to URLs that
 * the user has given.
 */
export async function atGivenUrls(
  cluster: ChaosCluster,
  given: readonly string[],
  request: JsonRequest,
): Promise<ChaosCluster> {
  const isGiven = ({ urls }: ChaosTarget) => isGivenServer(given, urls[0]!);
  if (cluster.nodes.every(isGiven)) return cluster;
  const relays = (await Promise.all(given.map((url) => relayAt(url, request)))).filter((one) => one !== null);
  const nodes = cluster.nodes.map((target) => {
    const { id, urls } = target;
    const relay = relays.find(({ node, workerUrl }) => node === id || workerUrl !== null);
    if (relay === undefined || isGiven(target)) return target;
    return { id, urls: urls.with(0, relay.workerUrl === null ? relay.url : `${relay.workerUrl}/${id}`) };
  });
  return { ...cluster, nodes };
}

/**
 * Whether `url` addresses a whole Raft group and not one member. The path is ambiguous, because a group may be named like a
 * member. So this probes for the chaos routes, which only members have.
 */
async function isGroupUrl(ask: Ask, url: string): Promise<boolean> {
  return fieldsOf((await ask(`${url}/chaos`, { method: "GET" })).body).code === "unknown-node";
}

/** Resolves a node id or "leader" to a node. Throws `no-leader` or `unknown-node`. */
export async function findTarget(ask: Ask, cluster: ChaosCluster, name: string): Promise<ChaosTarget> {
  const ids = cluster.nodes.map(({ id }) => id);
  const id = name === "leader" && !ids.includes(name) ? await findLeader(ask, cluster) : name;
  if (id === null)
    throw new RaftLiteError("no-leader", "the cluster has no leader; specify the node by its ID");
  const node = cluster.nodes.find((one) => one.id === id);
  if (node !== undefined) return node;
  throw new RaftLiteError("unknown-node", `node ${id} not found; the nodes are ${ids.join(", ")}`);
}

/**
 * Finds the current leader by sending a read, whose response names the leader. A read wakes a quiesced cluster and
 * needs a majority, so a deposed leader cannot serve it. The read is sent to all nodes, because any node may be cut off.
 */
function findLeader(ask: Ask, { nodes, leader }: ChaosCluster): Promise<string | null> {
  const reads = nodes.map(async ({ urls }) => {
    const reply = await ask(`${urls[0]}/command?timeout=10s`, { body: { cmd: "GET x" }, timeoutMs: 11_000 });
    const named = fieldsOf(reply.body).leader;
    if (reply.status !== 200 || typeof named !== "string") throw failure(urls[0]!, reply);
    return named;
  });
  return Promise.any(reads).catch(() => leader);
}

/**
 * Returns a node's injected faults, or an empty object if the query fails. With `isNeeded`, it throws `address-not-given` if
 * the node requires the token but is not in `--url`, so that the user learns to add the address.
 */
export async function stateOf(
  ask: Ask,
  { urls }: ChaosTarget,
  isNeeded = false,
): Promise<Partial<ChaosState>> {
  const reply = await firstReached(urls, (url) => ask(`${url}/chaos`, { method: "GET" })).catch(
    (error: RaftLiteError) => {
      if (isNeeded && error.code === "address-not-given") throw error;
      return null;
    },
  );
  return reply?.status === 200 ? fieldsOf(reply.body) : {};
}

/**
 * Returns `node` with its injected faults. A node that was started by hand cannot relay to a stopped one, so the other nodes
 * are tried as relays too.
 */
export async function withState(
  ask: Ask,
  node: ChaosTarget,
  nodes: readonly ChaosTarget[],
  isNeeded: boolean,
): Promise<ChaosTarget & { readonly state: Partial<ChaosState> }> {
  const direct = { ...node, state: await stateOf(ask, node, isNeeded) };
  if ("stopped" in direct.state) return direct;
  const others = nodes.filter((other) => other !== node);
  const relayed = await Promise.all(
    others.map(async (other) => {
      const through = { id: node.id, urls: [node.urls[0]!, `${other.urls[0]}/${node.id}`] };
      return { ...through, state: await stateOf(ask, through) };
    }),
  );
  return relayed.find(({ state }) => "stopped" in state) ?? direct;
}

/** Waits until a restarted node responds with any status. Gives up silently, because only its peers may be able to reach it. */
export async function untilListening(ask: Ask, { urls }: ChaosTarget): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (performance.now() < deadline) {
    if (await ask(`${urls[0]}/health`, { method: "GET", token: null }).catch(() => null)) return;
    await sleep(50);
  }
}

/** Waits until a node that is being killed no longer serves. It is killed only after it has responded to the request. */
export async function untilDown(ask: Ask, target: ChaosTarget): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (performance.now() < deadline && (await answers(ask, target))) await sleep(20);
}

export async function answers(ask: Ask, { urls }: ChaosTarget): Promise<boolean> {
  const reply = await ask(`${urls[0]}/status?log=0`, { method: "GET" }).catch(() => null);
  return reply?.status === 200;
}
