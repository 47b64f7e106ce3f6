import assert from "node:assert/strict";
import type { Client } from "../../shared/client/client.ts";
import type { Delays, Role } from "../virtual/cluster.ts";
import { VirtualCluster } from "../virtual/cluster.ts";
import { now, sleep } from "../virtual/time.ts";
import type { Program, Waits } from "./program.ts";
import { inParallel } from "./program.ts";

const ROLES = ["Leader", "Follower"] as const;
const PLACES: Readonly<Record<string, Delays>> = { nearby: {}, "70 ms": { roundTripMs: 70 } };
const BULK_PLACES: Readonly<Record<string, Delays>> = {
  "150 ms": { roundTripMs: 150 },
  "syncs of 200 ms": { syncMs: 200 },
};
/** Long enough for keys to expire, and for the nodes to flush their applied changes. */
export const SETTLE_MS = 1500;
/** The second program pauses this long after each put. */
const NEIGHBOR_PAUSE_MS = 5;
const TTL_MS = 1000;
const VALUE = "v".repeat(100);

interface Workload {
  readonly name: string;
  readonly fill?: (client: Client) => Promise<unknown>;
  readonly run: (client: Client) => Promise<unknown>;
  /** Checks the result. Runs when the nodes have settled. */
  readonly check?: (client: Client) => Promise<void>;
}

const numbers = (count: number): number[] => Array.from({ length: count }, (_, number) => number);

function putAll(client: Client, count: number, keyOf: (number: number) => string): Promise<unknown> {
  return client.batch(numbers(count).map((number) => ({ put: keyOf(number), value: VALUE })));
}

const isEmpty = (prefix: string) => async (client: Client) =>
  assert.equal((await client.keys(prefix)).length, 0);

const WORKLOADS: readonly Workload[] = [
  { name: "Puts", run: (client) => inParallel(500, 16, (number) => client.put(`key/${number}`, VALUE)) },
  {
    name: "Gets",
    fill: (client) => putAll(client, 500, (number) => `key/${number}`),
    run: (client) => inParallel(500, 16, async (number) => assert.ok(await client.get(`key/${number}`))),
  },
  {
    name: "Batches",
    run: (client) => inParallel(40, 40, (batch) => putAll(client, 250, (number) => `key/${batch}/${number}`)),
  },
  {
    name: "Transactions",
    run: (client) =>
      inParallel(200, 16, async (number) => {
        const { ok } = await client.txn([
          { verb: "check-not-exists", key: `orders/${number}/head` },
          { verb: "set", key: `orders/${number}/head`, value: VALUE },
          { verb: "set", key: `orders/${number}/item`, value: VALUE },
          { verb: "get-tree", key: `orders/${number}/` },
          { verb: "delete-tree", key: `carts/${number}/` },
        ]);
        assert.ok(ok);
      }),
  },
  {
    name: "Prefix deletes",
    // A third of the prefixes have a key.
    fill: (client) => putAll(client, 2000, (number) => `users/${3 * number}/name`),
    run: (client) =>
      inParallel(300, 300, (batch) =>
        client.batch(
          numbers(20).map((number) => ({ delete: `users/${20 * batch + number}/`, recurse: true })),
        ),
      ),
    check: isEmpty("users/"),
  },
  {
    name: "Large values",
    run: (client) =>
      inParallel(24, 8, async (number) => {
        await client.put(`file/${number}`, new Uint8Array(400_000).fill(number));
        assert.ok(await client.get(`file/${number}`));
      }),
  },
  {
    name: "Expiring keys",
    run: (client) =>
      inParallel(500, 16, (number) => client.put(`seen/${number}`, VALUE, { expireInMs: TTL_MS })),
    check: isEmpty("seen/"),
  },
  {
    name: "Locks",
    run: (client) =>
      inParallel(64, 16, async (number) => {
        const lock = await client.lock(`job/${number % 4}`);
        await client.put(`result/${number}`, VALUE);
        await lock.release();
      }),
  },
];

/** Loads that are too large for a node to accept at once. */
const BULK_LOADS: readonly Workload[] = [
  {
    name: "Bulk keys",
    run: (client) => inParallel(40, 40, () => putAll(client, 4000, (number) => `key/${number}`)),
  },
  {
    name: "Bulk values",
    run: (client) => inParallel(48, 48, (number) => client.put(`file/${number}`, "v".repeat(1_000_000))),
  },
];

export const STORE_PROGRAMS: readonly Program[] = [
  ...WORKLOADS.flatMap((workload) => variantsOf(workload, PLACES, [false, true])),
  ...BULK_LOADS.flatMap((workload) => variantsOf(workload, BULK_PLACES, [true])),
];

function variantsOf(workload: Workload, places: typeof PLACES, sharing: readonly boolean[]): Program[] {
  return ROLES.flatMap((role) =>
    Object.entries(places).flatMap((place) =>
      sharing.map((isShared) => programOf(workload, role, place, isShared)),
    ),
  );
}

function programOf(
  workload: Workload,
  role: Role,
  [place, delays]: [string, Delays],
  isShared: boolean,
): Program {
  return {
    name: [workload.name, role.toLowerCase(), place, isShared ? "beside puts" : "alone"].join(", "),
    async prepare(product) {
      const cluster = new VirtualCluster(product, delays);
      await cluster.start();
      const [client, neighbor] = [cluster.client(role), cluster.client(role)];
      // A client's first call also learns the node's clock and version.
      for (const one of [client, neighbor]) await one.put("greeting", VALUE);
      await workload.fill?.(client);
      await sleep(SETTLE_MS);
      return {
        meter: cluster.meter,
        async run(): Promise<Waits> {
          const start = now();
          const time = workload.run(client).then(() => now() - start);
          const [timeMs, beside] = await Promise.all([time, isShared ? putUntil(time, neighbor) : {}]);
          await sleep(SETTLE_MS);
          await workload.check?.(client);
          return { timeMs, ...beside };
        },
      };
    },
  };
}

/** Sends small puts, one at a time, until `work` has settled. */
export async function putUntil(work: Promise<unknown>, client: Client): Promise<{ neighborMs: number }> {
  let isSettled = false;
  void Promise.allSettled([work]).then(() => {
    isSettled = true;
  });
  let neighborMs = 0;
  // Start when the first program's requests have reached the node.
  await sleep(0.5);
  do {
    const start = now();
    await client.put("neighbor", VALUE);
    neighborMs = Math.max(neighborMs, now() - start);
    await sleep(NEIGHBOR_PAUSE_MS);
  } while (!isSettled);
  return { neighborMs };
}
