import { describe, expect } from "vitest";
import type * as Library from "../../../exports/client.ts";
import { expectEverydayCalls } from "../../support/everyday-calls.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";
import { importFrom, PRESENT, releasesMissing, unpackRelease } from "./support/release.ts";
import { clusterWithToken, mixedCluster, succeed, TOKEN } from "./support/released-nodes.ts";

/** Runs the client and the command line of each release at a follower of the other. */

async function expectWrites(client: Library.Client): Promise<void> {
  const { modifyIndex } = await client.put("a", "1", { cas: 0, flags: 7 });
  expect(await client.put("a", "2", { cas: 0 })).toMatchObject({ ok: false });
  expect(await client.get("a")).toMatchObject({ modifyIndex, flags: 7 });
  expect(await client.delete("a", { cas: modifyIndex + 1 })).toMatchObject({ ok: false });
  expect(await client.delete("a", { cas: modifyIndex })).toMatchObject({ ok: true });

  const add = () => client.update("count", (old) => String(Number(old?.text() ?? 0) + 1));
  await Promise.all([add(), add(), add()]);
  const count = (await client.get("count"))!;
  expect(count.text()).toBe("3");
  const move = [
    { delete: "count", cas: count.modifyIndex },
    { put: "moved", value: "3" },
  ];
  expect(await client.batch(move, { atomic: true })).toMatchObject({ ok: true });
  const index = (await client.get("moved"))!.modifyIndex;
  expect(await client.txn([{ verb: "delete-cas", key: "moved", index }])).toMatchObject({ ok: true });

  // This key makes the longest URL that the client sends.
  const key = `/${"%".repeat(511)}`;
  await client.put(key, "brief", { expireInMs: 60_000 });
  expect((await client.get(key))?.expiresAt).toBeInstanceOf(Date);
  expect(await client.keys("")).toEqual([key]);
  expect(await client.command("SET x=5")).toMatchObject({ result: "OK" });
}

async function expectLists(client: Library.Client): Promise<void> {
  const keys = Array.from({ length: 1200 }, (_, at) => `p/${1000 + at}`);
  await client.batch(keys.map((put) => ({ put, value: put })));
  const scan = async (options: Library.ScanOptions) => {
    const found: string[] = [];
    for await (const { key } of client.scan("p/", options)) found.push(key);
    return found;
  };
  expect(await scan({})).toEqual(keys);
  expect(await scan({ after: "p/1002", reverse: true })).toEqual(["p/1001", "p/1000"]);
  await client.deleteAll("p/");
  expect(await client.list("p/")).toEqual([]);
}

async function expectWatches(client: Library.Client): Promise<void> {
  const retries: unknown[] = [];
  const options = { onRetry: (error: unknown) => void retries.push(error) };
  const [watch, changes] = [client.watch("w/1", options), client.changes("w/", options)];
  const next = async () => (await Promise.all([watch.next(), changes.next()])).map(({ value }) => value);
  try {
    expect(await next()).toMatchObject([{ entry: null }, { changed: [] }]);
    const [put] = await Promise.all([next(), client.put("w/1", "1")]);
    expect(put).toMatchObject([{ entry: { key: "w/1" } }, { changed: [{ key: "w/1" }] }]);
    const [deleted] = await Promise.all([next(), client.delete("w/1")]);
    expect(deleted).toMatchObject([{ entry: null }, { deleted: ["w/1"] }]);
    expect(retries).toEqual([]);
  } finally {
    await Promise.all([watch.return(), changes.return()]);
  }
}

async function expectSessions(client: Library.Client): Promise<void> {
  const lock = await client.lock("job");
  expect(await client.tryLock("job")).toBeNull();
  const elected = client.elect("job", (next) => next.token, { ttlMs: 5000 });
  await lock.release();
  expect(await elected).toBeGreaterThan(lock.token);

  const first = await client.register("me", "up");
  await first.set("draining");
  const second = await client.register("me", "new");
  await expect(first.set("back")).rejects.toMatchObject({ code: "replaced" });
  await first.release();
  expect((await client.get("me"))?.text()).toBe("new");
  await second.release();
  expect(await client.get("me")).toBeNull();
}

describe.skipIf(releasesMissing !== null).concurrent.for([
  { callers: "0.13", nodes: "present" },
  { callers: "present", nodes: "0.13" },
] as const)("callers of the $callers release at nodes of the $nodes release", ({ callers, nodes }) => {
  const releaseOf = (name: "0.13" | "present") => (name === "present" ? PRESENT : unpackRelease(name));

  test.for(["client", "client-node"])("exports/%s works", async (entry, { sandbox }) => {
    const cluster = await mixedCluster(sandbox, [releaseOf(nodes), releaseOf(nodes)]);
    cluster.start();
    const { createClient } = await importFrom<typeof Library>(releaseOf(callers), `exports/${entry}`);
    const client = createClient({ nodes: [(await cluster.follower()).url], timeoutMs: 30_000 });
    for (const check of [expectWrites, expectLists, expectWatches, expectSessions]) await check(client);
    await expectEverydayCalls(client);
    expect(await client.members()).toHaveLength(2);
  });

  test("the command line works, with a token", { tags: "extended" }, async ({ sandbox }) => {
    const cluster = await clusterWithToken(sandbox, [releaseOf(nodes), releaseOf(nodes)]);
    cluster.start();
    const { createClient } = await importFrom<typeof Library>(PRESENT, "exports/client");
    const client = createClient({
      nodes: cluster.nodes.map(({ url }) => url),
      token: TOKEN,
      timeoutMs: 30_000,
    });
    await using lock = await client.lock("job", { ttlMs: 60_000 });
    const leader = await until("a leader", async () => (await client.status()).leader);
    const { url } = cluster.nodes.find(({ id }) => id !== leader)!;
    const run = (...words: string[]) =>
      succeed(sandbox, releaseOf(callers), ...words, "--token-file", "token");
    const atFollower = (line: string) => run(...line.split(" "), "--url", url);

    expect(await run("status", url)).toContain(`2 of 2 nodes follow ${leader}`);
    await atFollower("kv put code 4711 --ttl 1h");
    expect((await atFollower("kv get code")).trim()).toBe("4711");
    expect(JSON.parse(await atFollower("kv export code"))).toMatchObject([{ key: "code" }]);
    expect(await atFollower("locks")).toMatch(/^job .* in \d+ s$/m);
    await atFollower("locks release job");
    expect((await client.get("job"))?.session).not.toBe(lock.session);
  });
});
