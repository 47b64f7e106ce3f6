import { describe, expect, test, vi } from "vitest";
import { createCaller } from "../../../shared/client/caller.ts";
import { listCall } from "../../../shared/client/calls/reads.ts";
import type { Client } from "../../../shared/client/client.ts";
import { perform } from "../../../shared/client/transport/perform.ts";
import { pause } from "../../shared/client/lock/support.ts";
import { seeds } from "../../support/seed.ts";
import { checkMix } from "./random-mix.ts";
import { slowCluster } from "./slow-cluster.ts";

/** The Node client over a channel, in virtual time. Unless a test says otherwise, the link has 1 Mbit/s and a round trip of 100 ms. */

const PATIENT = { timeoutMs: 300_000 };
const BYTES_PER_MS = 125;
const ABC = ["A", "B", "C"];

const times = <Item>(count: number, make: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => make(at));

async function timeOf(work: Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work;
  return performance.now() - startedAt;
}

describe("a program keeps its locks", { tags: "long" }, () => {
  test.each<[string, number, (client: Client, at: number) => Promise<unknown>]>([
    ["puts", 2_300, (client, at) => client.put(`rows/${at}`, "v".repeat(1_500), PATIENT)],
    ["gets", 2_300, (client) => client.get("value", PATIENT)],
  ])("beside 1,000 short %s, which take one request each", async (_name, bytes, call) => {
    const { client, finish, requests, count, link } = await slowCluster();
    await finish(client.put("value", "v".repeat(1_300)));
    const lock = await finish(client.lock("job"));
    requests.length = 0;
    const all = timeOf(Promise.all(times(1_000, (at) => call(client, at))));
    const lockMs = await finish(pause(1_000).then(() => timeOf(client.lock("second"))));
    expect(await finish(all)).toBeLessThan((1_000 * bytes) / BYTES_PER_MS);
    expect([lock.lost.aborted, link.connections.length]).toEqual([false, 1]);
    expect(lockMs).toBeLessThan(1_000);
    expect(requests.length - count("/session/") - count("/job") - count("/second")).toBe(1_000);
  });

  test("beside more waiters than the link can renew", async () => {
    const { client, other, finish } = await slowCluster();
    const locks = await finish(Promise.all(times(10, (at) => client.lock(`held/${at}`))));
    await finish(Promise.all(times(100, (at) => other.lock(`taken/${at}`))));
    for (let at = 0; at < 1_500; at++) client.lock(`taken/${at % 100}`).catch(() => undefined);
    await finish(pause(25_000));
    expect(locks.filter(({ lost }) => lost.aborted)).toEqual([]);
  });

  test.each([1_700, 4_500])("if each renewal takes %i ms, and sends each once", async (ms) => {
    const { client, finish, faults, count } = await slowCluster({ ids: ABC });
    const lock = await finish(client.lock("job"));
    faults.delayMs = (target) => (target.includes("/renew/") ? ms : 0);
    await finish(pause(30_000));
    expect(lock.lost.aborted).toBe(false);
    expect(count("/renew/")).toBeLessThanOrEqual(9);
  });

  test.each([0, 1])("after a relay has garbled a frame's length on way %i", async (way) => {
    const { client, finish, link } = await slowCluster();
    const lock = await finish(client.lock("job"));
    await finish(pause(1_000));
    const connection = link.connections[0]!;
    connection.filter = (packet, seen) => {
      if (seen !== way) return true;
      packet[7]! ^= 0x80;
      connection.filter = () => true;
      return true;
    };
    expect(await finish(timeOf(client.get("key")))).toBeLessThan(3_000);
    await finish(pause(10_000));
    expect([lock.lost.aborted, link.connections.length]).toEqual([false, 2]);
  });
});

describe("large calls finish in order, and a small call does not wait for them", { tags: "long" }, () => {
  const value = "v".repeat(500_000);

  test.each<[string, (client: Client, at: number) => Promise<unknown>]>([
    ["puts", (client, at) => client.put(`files/${at}`, value, PATIENT)],
    ["gets", (client) => client.get("files/a", PATIENT)],
    ["lists", (client) => client.list("rows/", PATIENT)],
  ])("%s", async (_name, call) => {
    const { client, other, finish, count } = await slowCluster({ ids: ABC });
    await finish(other.put("files/a", value));
    await finish(other.batch(times(500, (at) => ({ put: `rows/${at}`, value: "v".repeat(930) }))));
    await finish(client.put("small", "v"));
    const large = Promise.all(times(14, (at) => timeOf(call(client, at))));
    await finish(pause(2_000));
    for (const length of [10, 16_000])
      expect(await finish(timeOf(client.put("small", "v".repeat(length))))).toBeLessThan(1_000);
    // Base64 adds a third.
    const eachMs = (value.length * 4) / 3 / BYTES_PER_MS;
    for (const [at, ms] of (await finish(large)).entries())
      expect(ms).toBeLessThan(1.15 * (at + 1.5) * eachMs);
    expect(count("/health")).toBeLessThan(10);
  });
});

test("the window grows to fill a fast, distant link", { tags: "long" }, async () => {
  const { client, finish } = await slowCluster({ megabits: 1_000, roundTripMs: 200 });
  const puts = times(14, (at) => client.put(`files/${at}`, "v".repeat(700_000), PATIENT));
  expect((await finish(timeOf(Promise.all(puts)))) / 200).toBeLessThan(20);
});

test("a write that is canceled before it has left never does, and has changed nothing", {
  tags: "long",
}, async () => {
  const { client, other, finish, count } = await slowCluster();
  await finish(client.put("warm", "up"));
  const ahead = Promise.all(times(100, (at) => client.put(`rows/${at}`, "v".repeat(1_000))));
  const stop = new AbortController();
  const canceled = client.put("canceled", "v", { signal: stop.signal }).catch((error: unknown) => error);
  const late = client.put("late", "v", { timeoutMs: 200 }).catch((error: unknown) => error);
  await finish(pause(100));
  stop.abort();
  expect(await finish(canceled)).toBe(stop.signal.reason);
  expect(await finish(late)).toMatchObject({ code: "timeout", outcome: "none" });
  await finish(ahead.then(() => pause(1_000)));
  expect([count("/v1/kv"), await finish(other.get("canceled"))]).toEqual([101, null]);
});

test.each([
  ["keys", (client: Client, key: string, onRetry: () => void) => client.watch(key, { onRetry })],
  [
    "prefixes",
    (client: Client, key: string, onRetry: () => void) => client.watch({ prefix: `${key}/` }, { onRetry }),
  ],
])(
  "4,000 watches of %s open, and reopen after a change of leader, with one request each",
  {
    tags: "long",
  },
  async (kind, watch) => {
    const { client, other, finish, world, count, nodes, send } = await slowCluster({ ids: ABC });
    const lock = await finish(client.lock("job"));
    const onRetry = vi.fn();
    let states = 0;
    for (let at = 0; at < 4_000; at++)
      void (async () => {
        for await (const _ of watch(client, `watched/${at}`, onRetry)) states++;
      })();
    await world.until(() => states === 4_000);
    await finish(pause(5_000));
    // A prefix takes a plain read first.
    const opened = kind === "keys" ? 4_000 : 8_000;
    expect(count("watched")).toBe(opened);
    await finish(send(new Request(`${nodes[0]}/v1/operator/raft/transfer-leader`, { method: "POST" })));
    await finish(pause(20_000));
    const key = (at: number) => `watched/${40 * at}${kind === "keys" ? "" : "/x"}`;
    await finish(other.batch(times(100, (at) => ({ put: key(at), value: "v" }))));
    await world.until(() => states === 4_100, 5_000);
    expect(count("watched") - opened).toBeGreaterThanOrEqual(4_000);
    expect(count("watched") - opened).toBeLessThan(4_400);
    expect([onRetry.mock.calls.length, lock.lost.aborted]).toEqual([0, false]);
  },
);

test.each([
  ["leaves it unanswered", 60_000],
  ["has no majority", 0],
])("a long read times out beside other transfers, if its node %s", { tags: "long" }, async (_name, ms) => {
  const { client, finish, faults, nodes, transport, world } = await slowCluster({ ids: ABC });
  await finish(client.put("value", "v".repeat(10_000)));
  faults.delayMs = (target) => (target.includes("/rows") ? ms : 0);
  if (ms === 0) for (const machine of world.machines.slice(1)) machine.crash();
  const caller = { ...createCaller({ nodes: nodes.slice(0, 1), timeoutMs: 2_000 }), transport };
  let error: unknown;
  const stale = { ...listCall("value", true), ask: caller.nodes.all[0]! };
  await finish(perform(caller, stale));
  perform(caller, { ...listCall("rows/"), isLong: true }).catch((thrown: unknown) => (error = thrown));
  for (const end = performance.now() + 2_100; performance.now() < end;) await finish(perform(caller, stale));
  expect(error).toMatchObject({ outcome: "none" });
});

describe("a second attempt", () => {
  test("does not start while a slow node keeps its channel alive", async () => {
    const { client, finish, faults, count } = await slowCluster({ ids: ABC });
    faults.delayMs = (target) => (target.includes("/v1/kv") ? 8_000 : 0);
    await finish(client.put("x", "5"));
    expect((await finish(client.get("x")))?.text()).toBe("5");
    const watch = client.watch("x");
    await finish(watch.next());
    expect(count("/v1/kv")).toBe(3);
    await watch.return();
  });

  test("starts after 1.5 s of silence, so a hung node costs less than 3 s", async () => {
    const { client, finish, freeze, requests } = await slowCluster({ ids: ABC });
    await finish(client.put("x", "5"));
    freeze(requests.at(-1)!.url);
    const ms = await finish(timeOf(client.put("x", "6")));
    expect([ms > 1_500, ms < 3_000]).toEqual([true, true]);
  });

  test("of a renewal takes a new connection to the only URL, if its node is unhealthy", async () => {
    const { client, finish, faults, nodes, link } = await slowCluster();
    const lock = await finish(client.lock("job"));
    faults.unhealthy.add(nodes[0]!);
    faults.delayMs = (target) => (target.includes("/renew/") && link.connections.length === 1 ? 60_000 : 0);
    await finish(pause(12_000));
    expect([lock.lost.aborted, link.connections.length]).toEqual([false, 2]);
  });
});

test.each([
  ["requests", [0]],
  ["responses", [1]],
  ["both", [0, 1]],
])(
  "a hung connection that loses %s costs a write less than 3 s, whenever it hangs",
  { tags: "long" },
  async (_name, ways) => {
    const { client, finish, link } = await slowCluster({ megabits: 1_000, roundTripMs: 20 });
    // Beats and ticks meet again every 4 s.
    for (let delayMs = 0; delayMs < 4_000; delayMs += 130) {
      await finish(client.put("x", "1").then(() => pause(delayMs)));
      link.connections.at(-1)!.filter = (_packet, way) => !ways.includes(way);
      expect(await finish(timeOf(client.put("x", "2")))).toBeLessThan(3_000);
    }
    expect(link.connections).toHaveLength(32);
  },
);

test("after a pause of the process, the first call uses a new connection", async () => {
  const { client, finish, link, wall } = await slowCluster();
  await finish(client.lock("job", { ttlMs: 60_000 }));
  link.connections[0]!.filter = () => false;
  wall.aheadMs += 12_000;
  expect(await finish(timeOf(client.get("x")))).toBeLessThan(500);
});

test.each(seeds(2))("a random mix of calls and watches loses nothing (seed %i)", { tags: "long" }, checkMix);
