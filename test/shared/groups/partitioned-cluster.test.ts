import { describe, expect, test } from "vitest";
import { createRaftObject, createRaftWorker } from "../../../exports/worker.ts";
import { createIdempotencyKey, timeoutWithCall } from "../../../shared/protocol/idempotency-key.ts";
import { LEADER_WAIT_HEADER } from "../../../worker/http/headers.ts";
import { pause, VirtualPlatform } from "../../support/virtual/platform.ts";

/** How a Worker finds the leader of its cluster if a node is cut off from the others, but not from the Worker. */

class Base {}

/** Starts a cluster, and cuts these nodes off. Every request comes from a new isolate, which asks A first. */
async function start(cutOff: string, forMs = 12_000) {
  const platform = new VirtualPlatform();
  platform.Class = createRaftObject(Base, {
    async fetch(_, node) {
      await node.read(() => undefined);
      return new Response(node.id);
    },
  });
  async function send(method: string, path: string, body?: string, more = {}) {
    const headers = { ...more, ...(body !== undefined && { "content-length": String(body.length) }) };
    const request = new Request(`http://h${path}`, { method, headers, body: body ?? null });
    const startedAt = Date.now();
    const response = await createRaftWorker({ routes: ["own"] }).fetch(request, platform.env);
    return { status: response.status, ms: Date.now() - startedAt, text: await response.text(), response };
  }
  await platform.run(async () => {
    platform.latencyMs = 150;
    await send("PUT", "/v1/kv/x?timeout=30s", "1");
    expect(new Set(platform.calls), "a first start in distant regions stays at A").toEqual(
      new Set(["A fetch"]),
    );
    platform.latencyMs = 40;
    await pause(1000);
    for (const id of cutOff) platform.cutOff.add(id);
    // Requests keep the nodes awake, so that they notice the partition.
    if (forMs > 0) await Promise.all([..."ABC"].map((id) => send("GET", `/${id}/v1/kv/x?timeout=${forMs}`)));
  });
  platform.calls.length = 0;
  const ask = (...request: Parameters<typeof send>) => platform.run(() => send(...request));
  return { platform, ask };
}

describe("with A cut off", { tags: "long" }, () => {
  test.for([0, 600_000])(
    "built-in reads and writes take under a second, after %i ms without requests",
    async (ms) => {
      const { platform, ask } = await start("A");
      const keyed = () =>
        `/v1/kv/k?timeout=${timeoutWithCall(5000, createIdempotencyKey(Date.now() + 60_000))}`;
      const requests: (() => Parameters<typeof ask>)[] = [
        () => ["POST", "/command", '{"cmd":"SET y=5"}'],
        () => ["PUT", keyed(), "1"],
        () => ["GET", "/v1/kv/x"],
        () => ["HEAD", "/v1/kv/x"],
        () => ["PUT", "/v1/session/create", "{}"],
        () => ["PUT", "/v1/txn", '[{"KV":{"Verb":"set","Key":"t"}}]'],
        () => ["GET", "/v1/members"],
      ];
      for (const request of requests) {
        await platform.run(() => pause(ms), ms + 1000);
        const reply = await ask(...request());
        expect([reply.status, reply.ms < 1000], `${request()}: ${reply.ms} ms`).toEqual([200, true]);
      }
      expect((await ask("GET", "/B/status")).text.match(/SET y=5/g)).toHaveLength(1);
    },
  );

  test("a request that waits at A moves on once the others have elected a leader", async () => {
    const { platform, ask } = await start("ABC");
    setTimeout(() => ["B", "C"].map((id) => platform.cutOff.delete(id)), 2000);
    expect((await ask("PUT", "/v1/kv/y?timeout=60s", "1")).status).toBe(200);
  });

  test.for([
    ["/A/v1/kv/x", 503],
    ["/own", 503],
    ["/v1/kv/x?stale", 200],
    ["/status", 200],
  ] as const)("%s stays at A", async ([path, status]) => {
    const { platform, ask } = await start("A");
    expect((await ask("GET", path)).status).toBe(status);
    expect(platform.calls.filter((call) => !call.startsWith("A"))).toEqual([]);
  });
});

test("a client's own header does not prolong the search", { tags: "long" }, async () => {
  const { ask } = await start("ABC");
  const { status, ms } = await ask("GET", "/v1/kv/x?timeout=1s", undefined, { [LEADER_WAIT_HEADER]: "1" });
  expect([status, ms < 1200]).toEqual([503, true]);
});

test("the usual request takes one call", { tags: "long" }, async () => {
  const { platform, ask } = await start("", 0);
  await platform.run(() => pause(60_000));
  expect((await ask("PUT", "/v1/kv/y", "1")).status).toBe(200);
  expect(platform.calls).toEqual(["A fetch"]);
});

describe.for(["no node", "B"])("without a quorum, and with %s silent", { tags: "long" }, (silent) => {
  test.for([200, 5000, 60_000])(
    "a write fails with the outcome none after its timeout of %i ms",
    async (timeoutMs) => {
      const { platform, ask } = await start("ABC");
      platform.silent = silent;
      const { ms, text, response } = await ask("PUT", `/v1/kv/y?timeout=${timeoutMs}`, "1");
      expect(JSON.parse(text)).toMatchObject({ code: "no-leader", outcome: "none" });
      expect(ms).toBeGreaterThanOrEqual(timeoutMs);
      expect(ms).toBeLessThanOrEqual(timeoutMs + 4 * platform.latencyMs);
      expect([...response.headers.keys()].join()).not.toContain("raft-lite");
      expect(platform.calls.length).toBeLessThan(timeoutMs > 5000 ? 50 : 25);
    },
  );
});
