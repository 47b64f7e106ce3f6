import { Child } from "../../support/child.ts";
import { packageOf } from "../../support/releases.ts";
import type { System } from "../../support/results.ts";
import type { BenchCluster } from "../../systems/clusters.ts";
import { RaftLiteCluster } from "../../systems/clusters.ts";
import type { clients } from "./clients-child.ts";
import type { Address, Registry } from "./registry.ts";
import { openRegistry } from "./registry.ts";

export type Clients = Child<typeof clients>;

/** A cluster with a writer at its leader. */
export interface Site {
  readonly name: System;
  readonly cluster: BenchCluster;
  readonly writer: Registry;
}

/** What the servers and one process of clients have used. */
export interface Usage {
  readonly elapsedMs: number;
  readonly serversUs: number;
  /** The bytes that the clients have received, with the protocol's headers. */
  readonly bytes: number;
  readonly changes: number;
}

/** Resolves with null for a release of Raft Lite that lacks the measured calls. */
export async function openSite(cluster: BenchCluster): Promise<Site | null> {
  if (cluster instanceof RaftLiteCluster && !("changes" in (await cluster.library(0)))) return null;
  return {
    name: cluster.name,
    cluster,
    writer: await openRegistry(addressOf(cluster, await cluster.ready())),
  };
}

/** `client` is the commit or checkout whose client to use. By default, it is that of the nodes. */
export function addressOf(cluster: BenchCluster, member: number | "all", client = ""): Address {
  const urls = cluster.urls(member);
  if (!(cluster instanceof RaftLiteCluster)) return { urls, checkout: null };
  return { urls, checkout: client === "" ? cluster.checkout : packageOf(client) };
}

/** Starts a process for clients, which is killed with `owner`. */
export function startClients(owner: DisposableStack): Clients {
  return owner.use(new Child("compare/discovery/clients-child.ts"));
}

/** Starts a process with one client of the leader. */
export async function startAtLeader({ cluster }: Site, owner: DisposableStack): Promise<Clients> {
  const child = startClients(owner);
  await child.call("open", addressOf(cluster, await cluster.ready()));
  return child;
}

export async function usageOf(
  { cluster }: Site,
  child: Clients,
  work: () => Promise<unknown>,
): Promise<Usage> {
  const before = await child.call("counts");
  const [beforeUs, startedAt] = [cluster.cpuUs(), performance.now()];
  await work();
  const [serversUs, elapsedMs] = [cluster.cpuUs() - beforeUs, performance.now() - startedAt];
  const { bytes, changes } = await child.call("counts");
  return { elapsedMs, serversUs, bytes: bytes - before.bytes, changes: changes - before.changes };
}
