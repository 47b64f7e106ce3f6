import { describe, expect, test, vi } from "vitest";
import { Client } from "../../../shared/client/client.ts";
import { UnknownOutcomeError } from "../../../shared/client/errors.ts";
import type { Send } from "../../../shared/client/transport/exchange.ts";
import { randomFrom } from "../../support/random.ts";
import { seeds } from "../../support/seed.ts";
import { wallTime } from "../../support/virtual/expiry.ts";
import { breakOff, pause, twoClients } from "./lock/support.ts";

const WRITE = "/v1/kv?";
const range = (length: number) => Array.from({ length }, (_, at) => at);
const failure = (call: Promise<unknown>) => call.catch((error: unknown) => error);
const asWorker = () => vi.stubGlobal("navigator", { userAgent: "Cloudflare-Workers" });

/** Starts a cluster whose clock the clients share. `distant` creates a client with that round-trip time. */
async function start(ids = ["A"]) {
  const cluster = await twoClients(ids);
  const { world, wall, nodes, send } = cluster;
  wall.aheadMs += wallTime(world) - Date.now();
  const distant = (ms: number) =>
    new Client({
      nodes,
      async fetch(request) {
        await pause(ms / 2);
        const response = await send(request);
        await pause(ms / 2);
        return response;
      },
    });
  return { ...cluster, distant };
}

describe("increment", () => {
  test("keeps the flags, and adds no expiry to an existing key", async () => {
    const { client, get } = await start();
    await get(client.put("n", "-7", { flags: 2n ** 63n + 1n }));
    expect(await get(client.increment("n", { by: -3, expireInMs: 5000 }))).toBe(-10);
    const entry = (await get(client.get("n")))!;
    expect([entry.text(), entry.exactFlags, entry.expiresAt]).toEqual(["-10", 2n ** 63n + 1n, undefined]);
  });

  test.each(["", "abc", "1.5", "1e3", "0x10", " 1", "9007199254740992", "9007199254740991"])(
    "refuses the value %j, and leaves it",
    async (value) => {
      const { client, get } = await start();
      await get(client.put("n", value));
      expect(await get(failure(client.increment("n")))).toMatchObject({
        code: "not-a-number",
        outcome: "none",
      });
      expect((await get(client.get("n")))?.text()).toBe(value);
    },
  );

  test.each([
    [{ by: 0 }, "bad-value"],
    [{ by: 1.5 }, "bad-value"],
    [{ by: "1" }, "bad-value"],
    [{ by: null }, "bad-value"],
    [{ expireInMs: 60 }, "bad-expiry"],
    [{ ttl: 60 }, "bad-guard"],
    [{ cas: 0 }, "bad-guard"],
    [5, "bad-guard"],
  ])("refuses the options %j, without harm to a concurrent call", async (options, code) => {
    const { client, get } = await start();
    const calls = [client.increment("n"), failure(client.increment("n", options as never))];
    expect(await get(Promise.all(calls))).toMatchObject([1, { code }]);
  });

  test("concurrent calls share one write, with the first call's expiry", async () => {
    const { client, get, asked } = await start();
    const calls = range(100).map((at) => client.increment("n", { expireInMs: at ? 60_000 : 5000 }));
    expect(await get(Promise.all(calls))).toEqual(range(100).map((at) => at + 1));
    expect(asked.filter((request) => request.includes("POST"))).toHaveLength(1);
    expect((await get(client.get("n")))!.expiresAt!.getTime() - Date.now()).toBeLessThanOrEqual(5000);
  });

  test("in a Worker, a request that vanishes does not hold up the calls of another", async () => {
    const { nodes, link, get, intercept, world } = await start();
    asWorker();
    const client = new Client({ nodes, fetch: (request) => link.send(request) });
    intercept("/v1/kv/n", () => new Promise(() => undefined));
    void failure(client.increment("n"));
    await world.run(10);
    const before = world.now;
    expect(await get(client.increment("n"))).toBe(1);
    expect(world.now - before).toBeLessThan(100);
  });

  test("an overflow fails only its own call", async () => {
    const { client, get } = await start();
    const calls = [1, Number.MAX_SAFE_INTEGER, 1].map((by) => failure(client.increment("n", { by })));
    expect(await get(Promise.all(calls))).toMatchObject([1, { code: "not-a-number" }, 2]);
  });

  test("a call is not refused for a value that was replaced before it began", async () => {
    const { client, other, get, intercept, send, world } = await start();
    await get(other.put("n", "text"));
    intercept("/v1/kv/n", (request) => send(request).finally(() => pause(300)));
    const early = failure(client.increment("n"));
    await world.run(100);
    await get(other.put("n", "5"));
    expect(await get(Promise.all([early, client.increment("n")]))).toMatchObject([
      { code: "not-a-number" },
      6,
    ]);
  });

  test.each([
    ["read", "/v1/kv/n", ["stop", { code: "timeout", outcome: "none" }, 1]],
    ["write", WRITE, [{ code: "aborted", outcome: "unknown" }, { code: "timeout", outcome: "unknown" }, 3]],
  ])("calls that end during the shared %s leave it to the others", async (_, path, results) => {
    const { client, get, intercept, send } = await start();
    intercept(path, (request) => pause(300).then(() => send(request)));
    const stop = new AbortController();
    setTimeout(() => stop.abort("stop"), 100);
    const calls = [{ signal: stop.signal }, { timeoutMs: 100 }, {}].map((one) =>
      failure(client.increment("n", one)),
    );
    expect(await get(Promise.all(calls))).toMatchObject(results);
    expect((await get(client.get("n")))?.text()).toBe(String(results[2]));
  });

  test("a call that ends while it waits behind a write has no effect", async () => {
    const { client, get, intercept, send, world } = await start();
    intercept(WRITE, (request) => pause(300).then(() => send(request)));
    const first = client.increment("n");
    await world.run(100);
    expect(await get(failure(client.increment("n", { timeoutMs: 50 })))).toMatchObject({ outcome: "none" });
    expect([await get(first), await get(client.increment("n"))]).toEqual([1, 2]);
  });

  test("a lone call's timeout lists its attempts", async () => {
    const { client, get, link } = await start();
    link.send = async () => breakOff();
    const error = await get(failure(client.increment("n", { timeoutMs: 500 })));
    expect(error).toMatchObject({ code: "unreachable", outcome: "none" });
  });

  test.for([
    ["Node", [4, 4, 4], 0.1],
    ["Node", [2, 2, 100], 0],
    ["a Worker", [2, 150], 0],
  ] as const)(
    "on %s, none of the clients at %j ms starves",
    { tags: "long" },
    async ([host, trips, share]) => {
      const { distant, get, world } = await start();
      if (host !== "Node") asWorker();
      const end = world.now + 11_000;
      const loop = async (client: Client) => {
        let count = 0;
        for (; world.now < end; count++) await client.increment("n", { timeoutMs: 5000 });
        return count;
      };
      const counts = await get(Promise.all(trips.map((ms) => loop(distant(ms)))));
      expect(Math.min(...counts)).toBeGreaterThan(Math.max(3, share * counts.reduce((a, b) => a + b)));
    },
  );

  test("a pause for other clients does not use up a short timeout", async () => {
    const { distant, get, world } = await start();
    const client = distant(10);
    await get(client.increment("n"));
    for (const end = world.now + 3500; world.now < end;)
      await get(Promise.all(["n", "m"].map((key) => client.increment(key, { timeoutMs: 150 }))));
  });

  test("a client never pauses while no other writes", { tags: "long" }, async () => {
    const { distant, get, world } = await start();
    const client = distant(10);
    await get(client.increment("n"));
    for (const end = world.now + 4000; world.now < end;) {
      const before = world.now;
      await get(client.increment("n"));
      expect(world.now - before).toBeLessThan(50);
    }
  });
});

test("take returns the entry that it deleted, if the key changes after the read", async () => {
  const { client, other, get, intercept, send } = await start();
  await get(other.put("code", "old"));
  intercept(WRITE, (request) => other.put("code", "new").then(() => send(request)));
  expect((await get(client.take("code")))?.text()).toBe("new");
});

test("both refuse another client's lock", async () => {
  const { client, other, get } = await start();
  const lock = await get(other.lock("job", { holder: "1" }));
  const errors = await get(Promise.all([client.take("job"), client.increment("job")].map(failure)));
  expect(errors).toMatchObject([{ code: "bad-key" }, { code: "bad-key" }]);
  expect(await get(client.get("job"))).toMatchObject({ session: lock.session });
  await get(lock.release());
});

test("both treat an expired key as missing, by the cluster's clock alone", async () => {
  const { client, other, get, world, wall } = await start();
  await get(other.put("n", "5", { expireInMs: 60_000, flags: 7 }));
  await get(other.put("code", "4711", { expireInMs: 60_000 }));
  wall.aheadMs += 120_000;
  expect(await get(client.increment("n"))).toBe(6);

  await world.run(60_000);
  expect([await get(client.take("code")), await get(client.increment("n"))]).toEqual([null, 1]);
  const entry = (await get(other.get("n")))!;
  expect([entry.text(), entry.flags, entry.expiresAt]).toEqual(["1", 0, undefined]);
});

test.for(seeds(4))(
  "through leader crashes and lost responses, no number and no entry is returned twice (seed %i)",
  { tags: "long" },
  async (seed) => {
    const { world, nodes, send, other, get } = await start(["A", "B", "C"]);
    const random = randomFrom(seed);
    const lossy: Send = async (request) => {
      await pause(random() * 20);
      const response = await send(request);
      return random() < 0.15 ? breakOff() : response;
    };
    const codes = range(60).map((at) => `code/${at}`);
    await get(other.batch(codes.map((put) => ({ put, value: put }))));
    const numbers: number[] = [];
    const taken: string[] = [];
    const unknown = { increments: 0, takes: 0 };
    const record = (kind: keyof typeof unknown) => (error: unknown) => {
      if (error instanceof UnknownOutcomeError) unknown[kind]++;
      else expect(error).toMatchObject({ outcome: "none" });
    };
    const loop = async (client: Client) => {
      for (const code of codes) {
        const options = { timeoutMs: random() < 0.3 ? 1 + random() * 100 : 10_000 };
        await client.increment("n", options).then((number) => numbers.push(number), record("increments"));
        await client.take(code, options).then((entry) => entry && taken.push(entry.text()), record("takes"));
      }
    };
    const clients = range(3).map(() => new Client({ nodes, fetch: lossy }));
    const loops = Promise.all([...clients, ...clients, ...clients].map(loop));
    for (const _ of range(4)) {
      await world.run(500 + random() * 1000);
      await world.until(() => world.leaders.length === 1);
      const { leader } = world;
      leader.crash();
      await world.run(random() * 1500);
      await leader.start();
    }
    await get(loops);
    const count = Number((await get(other.get("n")))?.text());
    expect(numbers.length).toBeGreaterThan(300);
    expect(new Set(numbers).size).toBe(numbers.length);
    expect(count).toBeGreaterThanOrEqual(Math.max(...numbers));
    expect(count).toBeLessThanOrEqual(numbers.length + unknown.increments);
    expect(new Set(taken).size).toBe(taken.length);
    const left = await get(other.keys("code/"));
    expect(left.filter((code) => taken.includes(code))).toEqual([]);
    expect(taken.length + left.length + unknown.takes).toBeGreaterThanOrEqual(codes.length);
  },
);
