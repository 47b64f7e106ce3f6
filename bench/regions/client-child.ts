import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Random } from "../../sim/random.ts";
import { until } from "../../test/support/until.ts";
import { join } from "../compare/join.ts";
import { answerCalls } from "../support/child.ts";
import { quantiles, whole } from "../support/figures.ts";
import type { BenchCluster, Library } from "../systems/clusters.ts";
import { RaftLiteCluster } from "../systems/clusters.ts";
import { EtcdCluster } from "../systems/etcd.ts";
import { createRegions } from "./network.ts";

/** Measures one system. This process has a network namespace of its own. */

/** The leader is member 0, and the member that loses its disk is 1. */
const ROUND_TRIPS_MS = [
  [0, 150, 70],
  [150, 0, 110],
  [70, 110, 0],
];
const PUTS_PER_SECOND = 50;
const WARM_UP_SECONDS = 4;
const LARGE_BYTES = 500_000;
const LARGE_KEYS = 40;
/** etcd keeps 5,000 entries behind a snapshot. */
const ETCD_ENTRIES = 7000;
const MAX_ELECTIONS = 20;

const textOf = (bytes: number): string => randomBytes(bytes >> 1).toString("hex");

/** Starts puts at a fixed rate, however long the earlier ones take. A failed put counts as endless. */
async function load(client: Library, seconds: number): Promise<[small: number[], large: number[]]> {
  const random = new Random(1, "regions");
  const [small, large]: [Promise<number>[], Promise<number>[]] = [[], []];
  const timed = (key: string, value: string): Promise<number> => {
    const sentAt = performance.now();
    return client.put(key, value).then(
      () => performance.now() - sentAt,
      () => Number.POSITIVE_INFINITY,
    );
  };
  const startedAt = performance.now();
  for (let count = 0; count < seconds * PUTS_PER_SECOND; count++) {
    await sleep(Math.max(0, startedAt + (1000 * count) / PUTS_PER_SECOND - performance.now()));
    small.push(timed(`small/${count % 100}`, textOf(256)));
    if (random.chance(1 / PUTS_PER_SECOND)) large.push(timed("large/0", textOf(random.int(2, LARGE_BYTES))));
  }
  return [await Promise.all(small), await Promise.all(large)];
}

/** A commit waits for the leader's nearest follower, so every system must be led from the same region. */
async function electFirstMember(cluster: BenchCluster): Promise<void> {
  for (let elections = 0; elections < MAX_ELECTIONS; elections++) {
    const leader = await cluster.ready();
    if (leader === 0) return;
    cluster.end(leader, "SIGKILL");
    await cluster.restart(leader);
  }
  throw new Error(`the first member of ${cluster.name} was never elected`);
}

/** Stores 20 MB, and makes the leader compact its log, so that a new member needs a snapshot. */
async function fill(cluster: BenchCluster, client: Library): Promise<void> {
  const putAll = (count: number, keyOf: (at: number) => string, bytes: number): Promise<unknown> =>
    Promise.all(
      Array.from({ length: count }, (_, at) =>
        until("a put succeeds", () => client.put(keyOf(at), textOf(bytes))),
      ),
    );
  const putLarge = async (): Promise<void> => {
    for (let first = 0; first < LARGE_KEYS; first += 4)
      await putAll(4, (at) => `large/${first + at}`, LARGE_BYTES);
  };
  await putLarge();
  // etcd compacts by the number of entries, and its snapshot would include overwritten values.
  if (cluster instanceof EtcdCluster) {
    for (let count = 0; count < ETCD_ENTRIES; count += 500) await putAll(500, (at) => `small/${at}`, 2);
    return;
  }
  for (let rounds = 0; rounds < 5; rounds++) {
    await putLarge();
    const status = await fetch(`${cluster.urls(0)}/status?log=1000`);
    if (((await status.json()) as { logStart: number }).logStart > 0) return;
  }
  throw new Error("the log was not compacted");
}

export const regions = {
  /** Returns the cells of a row. `checkout` is the package of Raft Lite, or null for etcd. */
  async measure(checkout: string | null, seconds: number, megabits: number): Promise<string[]> {
    process.env.ETCD_SNAPSHOT_COUNT = "1000";
    // The client is on no member's machine. Older releases ignore the variable, whereas they would reject the flag.
    process.env.RAFT_NO_AUTH = "1";
    using owner = new DisposableStack();
    await using cluster =
      checkout === null ? new EtcdCluster() : Object.assign(new RaftLiteCluster(), { checkout });
    cluster.hosts = await createRegions({ roundTripsMs: ROUND_TRIPS_MS, megabits }, owner);
    await cluster.start();
    await electFirstMember(cluster);
    const client: Library = await cluster.library(0);
    owner.defer(() => client.close?.());
    const term = await cluster.term();
    await fill(cluster, client);
    const { joinMs } = await join(cluster);
    await load(client, WARM_UP_SECONDS);
    const [small, large] = await load(client, seconds);
    const latencies = [...quantiles(small, 0.5, 0.9, 0.99), ...quantiles(large, 0.5)].map(whole);
    return [...latencies, (joinMs! / 1000).toFixed(1), String((await cluster.term()) - term)];
  },
};
answerCalls(regions);
