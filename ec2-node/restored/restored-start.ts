import { lookup } from "node:dns/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { RaftLiteError } from "../../shared/errors.ts";
import type { ListedPeer } from "../../shared/replica/options.ts";
import type { SqlStorage } from "../../shared/storage/port.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import { DEFAULT_NODES } from "../defaults.ts";
import type { NodeSettings } from "../node-settings.ts";
import { ownAddresses, withoutSelf } from "../options/self.ts";
import type { Joiner, StartedNode } from "./joiners.ts";
import { emptyDirectoryFor, hostOf, isSamePlace, joinersFor, portOf } from "./joiners.ts";
import type { NamedAddress } from "./restored-cluster.ts";
import { readRestoredCluster } from "./restored-cluster.ts";

const LOOKUP_WITHIN_MS = 3000;

/** Thrown when a restored directory is started as one of several nodes. The message is worded for a caller of `startNode`. */
export class RestoredStartError extends RaftLiteError {
  /** The settings with which the non-members in the peer list can join. Empty if this node itself was started with `join`. */
  readonly joiners: readonly Joiner[];

  constructor(message: string, joiners: readonly Joiner[]) {
    super("restored-directory", message);
    this.joiners = joiners;
  }
}

/**
 * Throws `RestoredStartError` if a restored directory is configured with peers that have not joined it. Each restore creates
 * a separate cluster, so the node must not serve as if it shared a cluster with those peers. Must be called before the node
 * opens its log or a port.
 */
export async function checkRestoredStart(
  sql: SqlStorage,
  node: StartedNode & Pick<NodeSettings, "startsRestored">,
): Promise<void> {
  const { id, peers, dataDirectory } = node;
  const cluster = peers.length === 0 || node.startsRestored ? null : readRestoredCluster(sql, id);
  if (cluster === null) return;
  const cause = `${dataDirectory} was restored from a backup, and is a separate cluster`;
  if (node.joins !== null) {
    if (cluster.joined.length > 0) return;
    const empty = JSON.stringify(emptyDirectoryFor(id, node));
    const advice = `join with an empty dataDir such as ${empty}, or omit join to start the new cluster here`;
    throw new RestoredStartError(`${cause}: ${advice}`, []);
  }
  if (nonMembers(peers, cluster.joined).length === 0) return;
  const areOwn = await Promise.all(peers.map((peer) => resolvesToSelf(peer, node)));
  const missing = nonMembers(
    peers.filter((_, at) => !areOwn[at]),
    cluster.joined,
  );
  if (missing.length === 0) return;
  const joiners = joinersFor(missing, node, cluster, peers[areOwn.indexOf(true)]?.address);
  const options = joiners.map(({ id, port, dataDirectory: dataDir, join }) =>
    JSON.stringify({ id, port, dataDir, join: [join] }),
  );
  const advice = `start ${id} without peers, and the others with empty directories: ${options.join(" and ")}`;
  throw new RestoredStartError(`${cause} that some of its peers have not joined: ${advice}`, joiners);
}

/**
 * Returns the entries of the peer list that have never joined. The list may spell a member's address differently from the
 * log, and a member that is down cannot be asked. So if a member matches no entry, one unmatched entry without an id is
 * assumed to be that member.
 */
function nonMembers(peers: readonly ListedPeer[], joined: readonly NamedAddress[]): ListedPeer[] {
  const names = (peer: ListedPeer, node: NamedAddress) =>
    peer.id === null ? isSamePlace(peer.address, node.address) : peer.id === node.id;
  const left = peers.filter((peer) => !joined.some((node) => names(peer, node)));
  for (const { address } of joined.filter((node) => !peers.some((peer) => names(peer, node)))) {
    const unnamed = left.filter(({ id }) => id === null);
    const likeliest = unnamed.find((peer) => portOf(peer.address) === portOf(address)) ?? unnamed[0];
    if (likeliest !== undefined) left.splice(left.indexOf(likeliest), 1);
  }
  // Tolerate a single unmatched address if the cluster already has at least three nodes. That address may be this node's
  // own, reached through a proxy.
  const mayBeOwn = left.length === 1 && left[0]!.id === null && joined.length + 1 >= DEFAULT_NODES;
  return mayBeOwn ? [] : left;
}

/** Whether an entry of the peer list has this node's port and a host name that resolves to this machine. */
async function resolvesToSelf({ id, address }: ListedPeer, node: StartedNode): Promise<boolean> {
  if (id !== null || portOf(address) !== node.port) return false;
  const [found, bound] = await Promise.all([addressesOf(hostOf(address)), addressesOf(node.host)]);
  const resolved = found.map((ip) => {
    const url = new URL(address);
    url.hostname = ip.includes(":") ? `[${ip}]` : ip;
    return { id, address: url.href };
  });
  const self = { ...node, host: bound[0] ?? node.host, interfaces: ownAddresses(), hasTls: !!node.tls };
  // A name that also resolves to other machines is treated as another node's name.
  const others = withoutSelf(resolved, self).map((one) => hostOf(one.address));
  return (
    others.length < resolved.length && others.every((ip) => isLoopback(ip) || self.interfaces.includes(ip))
  );
}

async function addressesOf(name: string): Promise<string[]> {
  const found = lookup(name, { all: true }).catch(() => []);
  const inTime = await Promise.race([found, sleep(LOOKUP_WITHIN_MS, [], { ref: false })]);
  return inTime.map(({ address }) => address);
}
