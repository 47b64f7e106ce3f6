import { expect, test } from "vitest";
import { createCaller } from "../../../../shared/client/caller.ts";
import { Client } from "../../../../shared/client/client.ts";
import type { ClientError } from "../../../../shared/client/errors.ts";
import { connect } from "../../../../shared/client/object/connect.ts";
import type { Send } from "../../../../shared/client/transport/exchange.ts";
import { perform } from "../../../../shared/client/transport/perform.ts";
import { CLUSTER_HEADER, RESTORED_HEADER } from "../../../../shared/protocol/cluster-headers.ts";
import { TYPED_VALUE_TYPE } from "../../../../shared/protocol/object-calls.ts";
import type { till } from "../../../support/remote-object.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { twoClients } from "../lock/support.ts";
import { refused } from "../support.ts";

const FOREIGN = { code: "foreign-cluster", outcome: "none" };

/** The client's URLs are the ports 9000 and up. `targets` says which machine each leads to, and a test can change that. */
async function stage(urls: number) {
  const { world, get, send, other, asked } = await twoClients();
  const old = world.machine("A");
  await get(other.put("key", "old"));
  const backup = partsOf(await begin(world, old));
  const targets: (Machine | null)[] = [old];
  const hidden: string[] = [];
  const fetch: Send = async (request) => {
    const url = new URL(request.url);
    const machine = targets[Number(url.port) - 9000];
    if (!machine) return await refused(request as never);
    url.port = String(8000 + world.machines.indexOf(machine));
    const reply = await send(new Request(url, request));
    for (const name of hidden) reply.headers.delete(name);
    return reply;
  };
  const nodes = Array.from({ length: urls }, (_, at) => `http://127.0.0.1:${9000 + at}`);
  const client = new Client({ nodes, fetch, timeoutMs: 3_000 });
  return {
    world,
    get,
    client,
    targets,
    hidden,
    asked,
    read: async () => (await get(client.get("key")))?.text() ?? null,
    restore: () => restored(world, backup),
    async unrelated(): Promise<Machine> {
      const machine = world.add("Z", []);
      await machine.start();
      await world.until(() => machine.leads && machine.node.clusterId !== null);
      return machine;
    },
  };
}

test("a client with URLs of two clusters fails from its first call, and works again once one is gone", async () => {
  const { client, get, targets, unrelated, asked, read } = await stage(2);
  targets[1] = await unrelated();
  asked.length = 0;
  for (const call of [() => client.put("key", "new"), () => client.get("key"), () => client.tryLock("job")])
    await expect(get<unknown>(call())).rejects.toMatchObject(FOREIGN);
  expect(asked.filter((line) => !line.includes(" GET "))).toEqual([]);
  expect((await get(client.status({ node: "http://127.0.0.1:9001" }))).node).toBe("Z");
  targets[1] = targets[0]!;
  expect(await read()).toBe("old");
});

test("the concurrent first writes of a client change at most one cluster", async () => {
  const { client, get, targets, unrelated } = await stage(2);
  targets[1] = await unrelated();
  const keys = ["a", "b", "c", "d", "e"];
  const puts = await get(Promise.allSettled(keys.map((key) => client.put(key, "new"))));
  const changed = targets.filter((machine) => keys.some((key) => machine!.store.get(key) !== null));
  expect(changed.length).toBeLessThan(2);
  for (const put of puts) if (put.status === "rejected") expect(put.reason).toMatchObject(FOREIGN);
});

test("the concurrent first calls of an object's handle reach one cluster", async () => {
  const called = new Set<string>();
  const fetch: Send = async ({ url, method }) => {
    const { port } = new URL(url);
    if (method !== "GET") called.add(port);
    const headers = { "content-type": TYPED_VALUE_TYPE, [CLUSTER_HEADER]: `cluster-${port}` };
    return new Response('{"result":1}', { headers });
  };
  const shop = connect<typeof till>({ nodes: ["http://127.0.0.1:9000", "http://127.0.0.1:9001"], fetch });
  expect(await Promise.all([shop.count(), shop.count(), shop.count()])).toEqual([1, 1, 1]);
  await expect(Promise.all([shop.count(), shop.count()])).rejects.toMatchObject(FOREIGN);
  expect(called.size).toBe(1);
});

test.for<[string, (client: Client) => Promise<unknown>]>([
  ["read", (client) => client.get("key")],
  ["stale read", (client) => client.get("key", { stale: true })],
  ["write", (client) => client.put("key", "new")],
  ["watch", (client) => client.watch("key").next()],
])("a %s does not fail over to another cluster", async ([, call]) => {
  const { client, get, targets, unrelated, read } = await stage(2);
  await read();
  const stranger = await unrelated();
  targets.splice(0, 2, null, stranger);
  await expect(get(call(client))).rejects.toMatchObject(FOREIGN);
  expect(stranger.store.get("key")).toBeNull();
});

const PLACES = [
  ["its only URL", [true]],
  ["a URL of the old cluster", [true, false, false]],
  ["all of its URLs", [true, true, true]],
] as const;

test.for(PLACES)("a client refuses an empty cluster at %s, until its own is back", async ([, answers]) => {
  const { client, get, targets, unrelated, read } = await stage(answers.length);
  await read();
  const [old] = targets;
  const empty = await unrelated();
  targets.splice(0, 1, ...answers.map((isUp) => (isUp ? empty : null)));
  const refusal = { ...FOREIGN, message: expect.stringContaining("restart the program") };
  await expect(read()).rejects.toMatchObject(refusal);
  await expect(get(client.put("key", "new"))).rejects.toMatchObject(refusal);
  await expect(get(client.tryLock("job"))).rejects.toMatchObject(FOREIGN);
  expect(empty.store.get("key")).toBeNull();
  targets.fill(old!);
  expect(await read()).toBe("old");
});

test.for(PLACES)(
  "a client accepts a restored cluster at %s, also after an empty one",
  async ([, answers]) => {
    const { client, get, targets, unrelated, restore, read, world } = await stage(answers.length);
    const copy = await restore();
    await world.run(10);
    await read();
    targets[0] = await unrelated();
    await expect(read()).rejects.toMatchObject(FOREIGN);
    targets.splice(0, 1, ...answers.map((isUp) => (isUp ? copy : null)));
    expect(await read()).toBe("old");
    expect((await get(client.put("key", "new"))).ok).toBe(true);
  },
);

/** A node that answers every call of an object's handle, and records the clusters that have executed one. */
function objectAt(clusterOf: (url: URL, method: string) => readonly [id: string, restoredMs?: number]) {
  const executed: string[] = [];
  const fetch: Send = async ({ url, method }) => {
    const [id, restoredMs] = clusterOf(new URL(url), method);
    if (method !== "GET") executed.push(id);
    const headers = new Headers({ "content-type": TYPED_VALUE_TYPE, [CLUSTER_HEADER]: id });
    if (restoredMs !== undefined) headers.set(RESTORED_HEADER, String(restoredMs));
    return new Response(JSON.stringify({ result: id }), { headers });
  };
  return { executed, fetch };
}

const URLS = ["http://127.0.0.1:9000", "http://127.0.0.1:9001"];

test.for<[string, [string, number?][], string]>([
  [
    "a later restore",
    [
      ["a", 60_000],
      ["b", 5_000],
    ],
    "b",
  ],
  [
    "an earlier restore",
    [
      ["a", 5_000],
      ["b", 60_000],
    ],
    "foreign-cluster",
  ],
  ["a cluster that was not restored", [["a", 5_000], ["b"]], "foreign-cluster"],
  ["its first cluster again", [["a"], ["b", 5_000], ["a"]], "foreign-cluster"],
  [
    "a former cluster whose clock was set back",
    [
      ["a", 60_000],
      ["b", 5_000],
      ["a", 0],
    ],
    "foreign-cluster",
  ],
])("a client of a restored cluster meets %s", async ([, clusters, expected]) => {
  let current = clusters[0]!;
  const { fetch } = objectAt(() => current);
  const shop = connect<typeof till>({ nodes: URLS.slice(0, 1), fetch, timeoutMs: 100 });
  const results: unknown[] = [];
  for (current of clusters) results.push(await shop.count().catch((error: ClientError) => error.code));
  expect(results).toEqual([...clusters.slice(0, -1).map(([id]) => id), expected]);
});

test("a handle does not repeat its first command in another cluster when the response is lost", async () => {
  const { executed, fetch } = objectAt(({ port }) => [port]);
  const lossy: Send = async (request) => {
    const reply = await fetch(request);
    if (request.method !== "GET" && executed.length === 1) throw new TypeError("terminated");
    return reply;
  };
  const shop = connect<typeof till>({ nodes: URLS, fetch: lossy });
  await expect(shop.count()).rejects.toMatchObject({ code: "foreign-cluster", outcome: "unknown" });
  expect(executed).toHaveLength(1);
});

test("a handle sends no command to a node that has yet to form a cluster", async () => {
  let first: string | undefined;
  const { executed, fetch } = objectAt(({ port }, method) => {
    first ??= port;
    return [port === first ? "own" : method === "GET" ? "" : "new"];
  });
  const shop = connect<typeof till>({ nodes: URLS, fetch });
  for (let n = 0; n < 4; n++) await shop.count();
  expect(executed).toEqual(["own", "own", "own", "own"]);
});

test("another cluster's response is not used, even if a load balancer's next one is from the client's", async () => {
  const turns = ["own", "other"];
  const { fetch } = objectAt(() => [turns.shift() ?? "own"]);
  const shop = connect<typeof till>({ nodes: URLS.slice(0, 1), fetch });
  expect([await shop.count(), await shop.count()]).toEqual(["own", "own"]);
});

test("no part of another cluster's stream reaches the caller", async () => {
  let cluster = "own";
  const caller = createCaller({ nodes: URLS.slice(0, 1), fetch: objectAt(() => [cluster]).fetch });
  const parts: string[] = [];
  const onPart = (part: Uint8Array) => parts.push(new TextDecoder().decode(part)) > 0;
  const message = { method: "GET", target: "/v1/kv/key?stream", onPart } as const;
  const stream = () =>
    perform(caller, { message, safety: "read", ask: "anyone", read: () => ({ value: 1 }) });
  await stream();
  cluster = "other";
  await expect(stream()).rejects.toMatchObject(FOREIGN);
  expect(parts).toEqual(['{"result":"own"}']);
});

test("a client follows a restore to another URL, and does not go back to a node that has survived", async () => {
  const { client, get, targets, restore, read, world } = await stage(2);
  await read();
  const [old] = targets;
  await world.run(10);
  targets.splice(0, 2, null, await restore());
  expect((await get(client.put("key", "new"))).ok).toBe(true);
  targets[0] = old!;
  await world.run(20_000);
  for (const stale of [true, true, true, false])
    expect((await get(client.get("key", { stale })))?.text()).toBe("new");
  targets[1] = null;
  await expect(get(client.put("key", "lost"))).rejects.toMatchObject({ outcome: "none" });
});

test("a client refuses a cluster that was restored before it last reached its own", async () => {
  const { targets, restore, read, world } = await stage(2);
  await read();
  const copy = await restore();
  await world.run(10);
  await read();
  targets.splice(0, 2, null, copy);
  await expect(read()).rejects.toMatchObject(FOREIGN);
});

test("nodes that name no cluster are accepted", async () => {
  const { client, get, targets, unrelated, read, hidden } = await stage(2);
  await read();
  hidden.push(CLUSTER_HEADER, RESTORED_HEADER);
  targets.splice(0, 2, null, await unrelated());
  expect((await get(client.put("key", "new"))).ok).toBe(true);
});
