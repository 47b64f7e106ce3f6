import { existsSync } from "node:fs";
import { BlockList, isIP } from "node:net";
import { hostname } from "node:os";
import { basename, dirname, join } from "node:path";
import type { ListedPeer } from "../../shared/replica/options.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import { LOCAL_HOST } from "../defaults.ts";
import { ownAddresses, ownInterfaces } from "../options/self.ts";
import type { RestoredCluster } from "./restored-cluster.ts";

/**
 * After a restore from a backup, the other nodes must join the restored node. This file derives their settings from the
 * restored node's settings.
 */

/** A part of `NodeSettings`. */
export interface StartedNode {
  readonly id: string;
  readonly host: string;
  readonly port: number;
  readonly clientPort: number | null;
  readonly advertise: string | null;
  readonly dataDirectory: string;
  readonly peers: readonly ListedPeer[];
  readonly joins: object | null;
  readonly tls?: object | undefined;
}

export interface Joiner extends Omit<StartedNode, "peers" | "joins" | "tls"> {
  /** The host name or IP address of the joining node's machine. */
  readonly machine: string;
  /** The base URL at which the joining node reaches the restored node. */
  readonly join: string;
}

const EVERYWHERE = ["0.0.0.0", "::"];

/**
 * Returns the settings with which each of `peers` can join. `ownAddress` is an address in the peer list that leads to the
 * restored node.
 */
export function joinersFor(
  peers: readonly ListedPeer[],
  node: StartedNode,
  { joined, former }: RestoredCluster,
  ownAddress?: string,
): Joiner[] {
  const taken = new Set([node.id, ...[...joined, ...peers].flatMap(({ id }) => id ?? [])]);
  const formerAt = (address: string) => former.find((one) => isSamePlace(one.address, address));
  const formerIds = peers.map(({ id, address }) => id ?? take([formerAt(address)?.id], taken));
  // If all peers still have their addresses from before the backup, this node's address is taken from the old member list
  // too.
  const formerOwn = peers.every(({ address }) => formerAt(address))
    ? former.find(({ id, address }) => id === node.id && portOf(address) === node.port)?.address
    : undefined;
  return peers.map(({ address }, at) => {
    const id = formerIds[at] ?? newId(taken, former);
    const [machine, port] = [hostOf(address), portOf(address)];
    const isHere = isLoopback(machine) || ownAddresses().includes(machine);
    const known = [ownAddress, formerOwn].find((one) => one && (isHere || !isLoopback(hostOf(one))));
    const hasPath = new URL(address).pathname !== "/";
    return {
      id,
      machine,
      host: EVERYWHERE.includes(node.host) ? node.host : machine,
      port,
      clientPort: node.clientPort && node.clientPort + (isHere ? port - node.port : 0),
      advertise: node.advertise !== null || hasPath ? address : null,
      dataDirectory: emptyDirectoryFor(id, node),
      join: node.advertise ?? urlOf(node, known === undefined ? ownHostFor(machine, node) : hostOf(known)),
    };
  });
}

/**
 * Returns an id that is not in `taken`, and adds it to `taken`. Any id would work, but the ids of the backed-up cluster
 * (`former`) are preferred.
 */
export function newId(taken: Set<string>, former: RestoredCluster["former"] = []): string {
  const names = [...former.map(({ id }) => id), ..."ABCDEFGHIJKLMNOPQRSTUVWXYZ"];
  return take(names, taken) ?? take([`N${taken.size}`], taken)!;
}

function take(names: readonly (string | undefined)[], taken: Set<string>): string | undefined {
  const free = names.find((name) => name !== undefined && !taken.has(name));
  if (free !== undefined) taken.add(free);
  return free;
}

/**
 * Suggests a new data directory for the joining node `id`, beside the restored node's directory. The usual directory of node
 * `id` is avoided, because it may hold old data or another restored copy.
 */
export function emptyDirectoryFor(id: string, node: Pick<StartedNode, "id" | "dataDirectory">): string {
  const own = basename(node.dataDirectory);
  const name = `${own === node.id || own === `${node.id}-new` ? "" : `${own}-`}${id}-new`;
  const first = join(dirname(node.dataDirectory), name);
  let directory = first;
  for (let number = 2; existsSync(directory); number++) directory = `${first}${number}`;
  return directory;
}

/** The name or address by which `machine` reaches this node. */
function ownHostFor(machine: string, { host }: StartedNode): string {
  if (!EVERYWHERE.includes(host)) return host;
  if (isLoopback(machine)) return isIP(machine) === 4 ? LOCAL_HOST : machine;
  const family = isIP(machine) === 6 ? "ipv6" : "ipv4";
  const outer = ownInterfaces().filter(
    (one) => !one.internal && !one.scopeid && one.family.toLowerCase() === family,
  );
  if (isIP(machine) === 0) return hostname();
  const inSubnet = outer.find(({ address, cidr }) => {
    const subnet = new BlockList();
    if (cidr !== null) subnet.addSubnet(address, Number(cidr.split("/")[1]), family);
    return subnet.check(machine, family);
  });
  return (inSubnet ?? outer[0])?.address ?? hostname();
}

function urlOf({ tls, port }: StartedNode, host: string): string {
  return `${tls ? "https" : "http"}://${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** Returns a URL's host, without the brackets of an IPv6 address. */
export function hostOf(address: string): string {
  return URL.parse(address)?.hostname.replace(/^\[|\]$/g, "") ?? "";
}

export function portOf(address: string): number {
  return Number(URL.parse(address)?.port || (address.startsWith("https:") ? 443 : 80));
}

/** Whether two base URLs are equal, ignoring the difference between http and https. */
export function isSamePlace(one: string, other: string): boolean {
  return one.replace(/^https?:/, "") === other.replace(/^https?:/, "");
}
