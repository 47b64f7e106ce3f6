import { once } from "node:events";
import Consul from "consul";
import { describe, expect } from "vitest";
import type { Cluster } from "../../support/process/cluster.ts";
import { contendForLock, useSessions, useTransactions } from "../../support/process/consul-script.ts";
import { HOSTS } from "../../support/process/hosts.ts";
import { test } from "../../support/process/sandbox-test.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";

/** Tests the unmodified `consul` client from npm against Raft Lite nodes. */

/** A key-value row. Declared here because the client's types omit how an option changes the type of `Value`. */
interface Row<Value = string> {
  readonly Key: string;
  readonly Value: Value;
  readonly Flags: number;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly LockIndex: number;
}

/** The value that the `consul` client returns for the response `false`. */
const REFUSED = undefined;

function clientOf({ url }: TestNode): Consul {
  // The cast is needed because the client's types omit `baseUrl`, which reaches a node under a path prefix.
  return new Consul({ baseUrl: `${url}/v1` } as ConstructorParameters<typeof Consul>[0]);
}

async function row<Value = string>(client: Consul, key: string, options = {}): Promise<Row<Value>> {
  return (await client.kv.get({ key, ...options })) as unknown as Row<Value>;
}

async function rows(client: Consul, prefix: string): Promise<Row[]> {
  return (await client.kv.get({ key: prefix, recurse: true })) as Row[];
}

/** Records everything that a watch reports: a value, all values under a prefix, or undefined for a missing key. */
class Watcher {
  readonly seen: unknown[] = [];
  readonly errors: unknown[] = [];
  readonly #watch;
  readonly #node: TestNode;

  constructor(node: TestNode, key: string, { recurse = false } = {}) {
    this.#node = node;
    const client = clientOf(node);
    this.#watch = client.watch({
      method: client.kv.get,
      options: { key, ...(recurse && { recurse: "true" }) },
      backoffFactor: 5,
      backoffMax: 50,
    });
    this.#watch.on("change", (data: Row | Row[] | undefined) =>
      this.seen.push(Array.isArray(data) ? data.map(({ Value }) => Value).join() : data?.Value),
    );
    this.#watch.on("error", (error: unknown) => this.errors.push(error));
  }

  tells(value: unknown): Promise<true> {
    return until(`the watch at ${this.#node.id} tells of ${value}`, () => {
      if (this.seen.length > 0 && this.seen.at(-1) === value) return true as const;
      throw new Error(JSON.stringify(this.seen));
    });
  }

  async end(): Promise<void> {
    const ended = once(this.#watch, "end");
    this.#watch.end();
    await ended;
  }
}

/** Checks that unusual keys written on one node are read back unchanged on another. */
async function putOddKeys(cluster: Cluster<TestNode>, host: string): Promise<void> {
  const [here, there] = cluster.nodes.map((node) => clientOf(node).kv) as [Consul["kv"], Consul["kv"]];
  const keys = [
    "a b",
    "a+b",
    "100%",
    "%41",
    "q?recurse#f",
    "a\\b",
    "/leading//and/trailing/",
    // Test "." and ".." only on Node, because `fetch` resolves them as path segments before a Worker sees them.
    ...(host === "Node" ? [".", ".."] : []),
    "../status",
    "a/../b",
    "tab\tline\nend",
    "größe/日本/😀",
    "\u0000",
    "\u202eright",
    "k".repeat(512),
  ];
  for (const [position, key] of keys.entries()) expect(await here.set(key, String(position))).toBe(true);
  for (const [position, key] of keys.entries()) {
    expect(await there.get(key)).toMatchObject({ Key: key, Value: String(position) });
  }
  const sorted = keys.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  expect(await there.keys("")).toEqual(sorted);
  await expect(here.set("k".repeat(513), "")).rejects.toMatchObject({ statusCode: 413 });
}

describe.each(HOSTS)("the npm consul client against %s", (host, start) => {
  test("a follower serves keys, sessions, transactions and locks to the npm consul client", async ({
    sandbox,
  }) => {
    const cluster = await start(sandbox, "ABC");
    const client = clientOf(await cluster.follower());
    const { kv, status } = client;

    await until(
      "it names the leader",
      async () => (await status.leader()) === (await cluster.leader()).address,
    );
    expect(new Set(await status.peers())).toEqual(new Set(cluster.nodes.map(({ address }) => address)));

    expect(await kv.get("absent")).toBeUndefined();
    expect(await kv.get({ key: "absent/", recurse: true })).toBeUndefined();
    await expect(kv.keys("absent/")).rejects.toMatchObject({ statusCode: 404 });

    expect(await kv.set("app/name", "größer 😀")).toBe(true);
    const first = await row(client, "app/name");
    expect(first).toMatchObject({ Key: "app/name", Value: "größer 😀", Flags: 0, LockIndex: 0 });
    expect(first.CreateIndex).toBe(first.ModifyIndex);

    // Only one of several compare-and-set requests with the same index succeeds. Index 0 means that the key must not exist.
    const cas = first.ModifyIndex;
    const tries = await Promise.all(
      ["1", "2", "3"].map((value) => kv.set({ key: "app/name", value, cas, flags: 42 })),
    );
    expect(tries.filter((done) => done)).toHaveLength(1);
    const second = await row(client, "app/name");
    expect(second).toMatchObject({ Value: String(tries.indexOf(true) + 1), Flags: 42, CreateIndex: cas });
    expect(second.ModifyIndex).toBeGreaterThan(cas);
    expect(await kv.set({ key: "app/name", value: "x", cas: 0 })).toBe(REFUSED);
    expect(await kv.set({ key: "app/other", value: "", cas: 0 })).toBe(true);

    const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => 255 - byte));
    expect(await kv.set("app/bytes", bytes)).toBe(true);
    expect((await row<Buffer>(client, "app/bytes", { buffer: true })).Value).toEqual(bytes);
    expect(await kv.get({ key: "app/bytes", raw: true })).toEqual(bytes);

    expect((await rows(client, "app/")).map(({ Key, Value }) => [Key, Value])).toEqual([
      ["app/bytes", bytes.toString()],
      ["app/name", second.Value],
      ["app/other", null],
    ]);
    await kv.set("app/deep/er/one", "1");
    await kv.set("app/deep/two", "2");
    expect(await kv.keys("app/")).toEqual([
      "app/bytes",
      "app/deep/er/one",
      "app/deep/two",
      "app/name",
      "app/other",
    ]);
    expect(await kv.keys({ key: "app/", separator: "/" })).toEqual([
      "app/bytes",
      "app/deep/",
      "app/name",
      "app/other",
    ]);

    expect(await kv.del({ key: "app/name", cas })).toBe(REFUSED);
    expect(await kv.del({ key: "app/name", cas: second.ModifyIndex })).toBe(true);
    expect(await kv.get("app/name")).toBeUndefined();
    expect(await kv.del("app/name")).toBe(true);
    expect(await kv.del({ key: "app/deep/", recurse: true })).toBe(true);
    expect(await kv.keys("app/")).toEqual(["app/bytes", "app/other"]);

    // An acquire with an unknown session must fail. If it became a plain write, the client would believe that it holds the
    // lock.
    await expect(kv.set({ key: "lock", value: "", acquire: "session" })).rejects.toMatchObject({
      statusCode: 500,
      message: expect.stringContaining("invalid session"),
    });
    expect(await kv.get("lock")).toBeUndefined();

    await useSessions(client);
    await useTransactions(client);
    await contendForLock(
      cluster.nodes.map(({ url }) => url),
      client,
    );
    await kv.del({ recurse: true });
    await putOddKeys(cluster, host);
  });

  test("the consul client's watches report each latest value once and in order, across a leader crash", async ({
    sandbox,
  }) => {
    const cluster = await start(sandbox, "ABC");
    const leader = await cluster.leader();
    const [one, other] = cluster.others(leader) as [TestNode, TestNode];
    const { kv } = clientOf(one);
    const watchers = cluster.nodes.map((node) => new Watcher(node, "watched/key"));
    const below = new Watcher(other, "watched/", { recurse: true });
    const all = [...watchers, below];
    await Promise.all(all.map((watcher) => watcher.tells(undefined)));
    const tell = async (value: string, who = all) => {
      expect(await kv.set("watched/key", value)).toBe(true);
      await Promise.all(who.map((watcher) => watcher.tells(value)));
    };

    await tell("1");
    await tell("2");
    const atLeader = watchers[cluster.nodes.indexOf(leader)]!;
    await leader.kill();
    await tell(
      "3",
      all.filter((watcher) => watcher !== atLeader),
    );
    await tell(
      "4",
      all.filter((watcher) => watcher !== atLeader),
    );
    void leader.start();
    await atLeader.tells("4");
    await tell("5");
    // A write to an unrelated key must not trigger the watches.
    expect(await kv.set("elsewhere", "x")).toBe(true);
    expect(await kv.del("watched/key")).toBe(true);
    await Promise.all(all.map((watcher) => watcher.tells(undefined)));

    for (const watcher of all) {
      const story = watcher === atLeader ? ["1", "2", "4", "5"] : ["1", "2", "3", "4", "5"];
      expect(watcher.seen).toEqual([undefined, ...story, undefined]);
      // Only the watcher on the killed node saw errors (closed and refused connections).
      if (watcher === atLeader) expect(watcher.errors).not.toEqual([]);
      else expect(watcher.errors).toEqual([]);
      await watcher.end();
    }
  });
});
