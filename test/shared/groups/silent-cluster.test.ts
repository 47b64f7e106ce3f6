import { describe, expect, test } from "vitest";
import { createRaftObject, createRaftWorker } from "../../../exports/worker.ts";
import { createIdempotencyKey, timeoutWithCall } from "../../../shared/protocol/idempotency-key.ts";
import { readConfig } from "../../../worker/config/config.ts";
import { Front } from "../../../worker/front/front.ts";
import { NOT_RUNNING_HEADER } from "../../../worker/http/headers.ts";
import { till } from "../../support/remote-object.ts";
import { pause, VirtualPlatform } from "../../support/virtual/platform.ts";

/** What a Worker's cluster does with the calls that it must not send twice, if a node is silent or merely slow. */

class Base {}
const UNKNOWN = "node-unreachable unknown";

/** Starts a cluster whose method and custom routes take `workMs`. The Worker is new, so it asks A first. */
async function start(workMs: number) {
  const platform = new VirtualPlatform();
  /** The nodes that have run the method or a custom route. */
  const runs: string[] = [];
  const work = async (id: string) => {
    runs.push(id);
    await pause(workMs);
    return id;
  };
  class Node extends createRaftObject(Base, {
    stateMachine: () => till.create(),
    fetch: async (_, node) => new Response(await work(node.id)),
  }) {
    work() {
      return work(this.node.id);
    }
  }
  platform.Class = Node;
  const env = platform.env as { RAFT: { getByName(name: string): Node } };
  await platform.run(async () => {
    for (const id of "ABC") await createRaftWorker().fetch(new Request(`http://h/${id}/status`), env);
    await pause(6000);
  });
  platform.calls.length = 0;
  const worker = createRaftWorker({ routes: ["own"] });
  const send = async (method: string, path: string, body?: string) => {
    const response = await worker.fetch(new Request(`http://h${path}`, { method, body: body ?? null }), env);
    if (response.ok) return (await response.text()).trim();
    const { code, outcome } = (await response.json()) as Record<string, string>;
    return `${code} ${outcome}`;
  };
  const call = (retryUnknown = false) =>
    worker
      .call(env, (node) => node.work(), { retryUnknown })
      .catch(({ code, details }) => `${code} ${details.outcome}`);
  return { platform, runs, send, call };
}

const keyed = (path: string, forMs = 60_000) =>
  `${path}?timeout=${timeoutWithCall(5000, createIdempotencyKey(Date.now() + forMs))}`;

describe.each<[string, (scene: Awaited<ReturnType<typeof start>>) => Promise<string>]>([
  ["a method", ({ call }) => call()],
  ["a custom GET", ({ send }) => send("GET", "/own")],
  ["a custom GET with a parameter of watches", ({ send }) => send("GET", "/own?watch=1")],
  ["a custom POST with an idempotency key", ({ send }) => send("POST", keyed("/own"))],
  ["a custom GET at a path of the store", ({ send }) => send("GET", "/v1/kv/x")],
  ["a custom PUT at a path of the store", ({ send }) => send("PUT", keyed("/v1/kv/x"))],
])("%s", { tags: "long" }, (_, ask) => {
  test("may take a minute, and runs once", async () => {
    const scene = await start(60_000);
    expect([await scene.platform.run(() => ask(scene)), scene.runs]).toEqual(["A", ["A"]]);
    expect(scene.platform.calls.length).toBeLessThan(12);
  });

  test.each([100, 5000])(
    "is not repeated if its node falls silent after %i ms, and the next call avoids that node",
    async (ms) => {
      const scene = await start(10_000);
      setTimeout(() => Object.assign(scene.platform, { silent: "A" }), ms);
      expect([await scene.platform.run(() => ask(scene), ms + 7500), scene.runs]).toEqual([UNKNOWN, ["A"]]);
      for (let n = 0; n < 3; n++) expect(await scene.platform.run(() => ask(scene))).toMatch(/^[BC]$/);
    },
  );
});

describe("a Worker's cluster", { tags: "long" }, () => {
  test("repeats a method with `retryUnknown` after silence, but not because it is slow", async () => {
    const { platform, runs, call } = await start(20_000);
    await platform.run(() => call(true));
    expect(runs).toHaveLength(1);
    setTimeout(() => Object.assign(platform, { silent: runs[1] }), 100);
    expect(await platform.run(() => call(true))).not.toBe(platform.silent);
    expect(runs).toHaveLength(3);
  });

  test("sends a write without a key to the silent node only, followed by a probe", async () => {
    const { platform, send } = await start(0);
    platform.silent = "A";
    const add = () => send("POST", "/v1/object/add", "1");
    expect([await platform.run(add), platform.calls]).toEqual([UNKNOWN, ["A fetch", "A fetch"]]);
    expect(JSON.parse(await platform.run(add))).toEqual({ result: 1 });
  });

  test.each([60, 100, 140, 180])(
    "executes a write with a key once if its node falls silent after %i ms",
    async (ms) => {
      const { platform, send } = await start(0);
      setTimeout(() => Object.assign(platform, { silent: "A" }), ms);
      expect(JSON.parse(await platform.run(() => send("POST", keyed("/v1/object/add"), "1")))).toEqual({
        result: 1,
      });
      platform.silent = null;
      expect(JSON.parse(await platform.run(() => send("POST", "/v1/object/count")))).toEqual({ result: 1 });
    },
  );

  test("does not pass on a second node's refusal of a write that the silent node may have executed", async () => {
    const { platform, send } = await start(0);
    platform.silent = "A";
    expect(await platform.run(() => send("POST", keyed("/v1/object/add", 1000), "1"))).toBe(UNKNOWN);
  });

  test("does not let a custom state machine execute the hedge of a command that looks like a read", async () => {
    const { platform, send } = await start(0);
    platform.silent = "A";
    expect(await platform.run(() => send("POST", "/command?timeout=5000", '{"cmd":"get 1"}'))).toBe(UNKNOWN);
  });

  test("sends no probe with a request that is answered in time", async () => {
    const { platform, send } = await start(1500);
    await platform.run(() => send("GET", "/own").then(() => pause(10_000)));
    expect(platform.calls).toEqual(["A fetch"]);
  });
});

describe("the Worker, with scripted nodes", () => {
  const never = () => new Promise<never>(() => undefined);
  const reply = async (text: string, status = 200) => new Response(text, { status });

  function frontOver(answer: (id: string, path: string) => Promise<Response>) {
    const platform = new VirtualPlatform();
    const front = new Front(readConfig({}), ({ id }, { url }) => answer(id, new URL(url).pathname));
    const ask = (path: string, init?: RequestInit) =>
      platform.run(async () => (await front.handle(new Request(`http://h${path}`, init))).text());
    return { platform, front, ask };
  }

  test("hedges a read if the probe fails", async () => {
    const { ask } = frontOver((id, path) => {
      if (id !== "A") return reply(id);
      return path === "/health" ? Promise.reject(new Error("Network connection lost")) : never();
    });
    expect(await ask("/v1/kv/x")).toBe("B");
  });

  test.each([
    [3000, "A"],
    [60_000, "no leader"],
  ])("returns a hedge's error only if the first node, busy for %i ms, does no better", async (ms, text) => {
    const { ask } = frontOver((id) =>
      id === "A" ? pause(ms).then(() => reply(id)) : reply("no leader", 503),
    );
    expect(await ask("/v1/kv/x")).toBe(text);
  });

  test.each([
    ["POST", "/command", { cmd: "SET x=GET x" }],
    ["PUT", "/v1/txn", [{ KV: { Verb: "get", Key: "x" } }, { KV: { Verb: "delete", Key: "x" } }]],
  ])("does not hedge %s %s if it writes", async (method, path, body) => {
    const { ask } = frontOver((id) => (id === "A" ? never() : reply(id)));
    expect(
      JSON.parse(await ask(`${path}?timeout=5000`, { method, body: JSON.stringify(body) })),
    ).toMatchObject({
      outcome: "unknown",
    });
  });

  test("gives up on a write if every probe fails", async () => {
    const { ask } = frontOver((_, path) =>
      path === "/health" ? Promise.reject(new Error("lost")) : never(),
    );
    expect(JSON.parse(await ask("/v1/kv/x", { method: "DELETE" }))).toMatchObject({ outcome: "unknown" });
  });

  test("passes a write on if a suspected node was only opening, and has not executed it", async () => {
    const opening = () => new Response("opening", { status: 503, headers: { [NOT_RUNNING_HEADER]: "1" } });
    const { ask } = frontOver((id) => (id === "A" ? pause(4000).then(opening) : reply(id)));
    expect(await ask("/v1/kv/x", { method: "DELETE" })).toBe("B");
  });

  test("reports a silent node's unknown outcome, although the other nodes refused the method", async () => {
    const { platform, front } = frontOver(never);
    const refusal = { code: "no-leader", status: 503, details: { outcome: "none" } };
    const call = () => front.callMethod(({ id }) => (id === "A" ? never() : Promise.reject(refusal)), true);
    await expect(platform.run(call)).rejects.toMatchObject({ details: { outcome: "unknown" } });
  });

  test("gives up on a second silent node once the method's first call has failed", async () => {
    const { platform, front } = frontOver(never);
    const method = ({ id }: { id: string }) =>
      id === "A"
        ? pause(30_000).then(() => Promise.reject(new Error("lost")))
        : id === "B"
          ? never()
          : Promise.resolve(id);
    expect(await platform.run(() => front.callMethod(method, true))).toBe("C");
  });

  test("avoids a silent node even after the others have failed too", async () => {
    const written: string[] = [];
    const { ask } = frontOver((id, path) => {
      if (path !== "/health") written.push(id);
      if (id === "A") return never();
      return id === "B" ? reply("no leader", 503) : Promise.reject(new Error("Network connection lost"));
    });
    for (let n = 0; n < 5; n++) await ask("/v1/kv/x", { method: "DELETE" });
    expect(written.join("")).toBe("ABCBC");
  });

  test("returns the result of a method with `retryUnknown` that blocks every node that runs it", async () => {
    const { platform, front } = frontOver(never);
    expect(await platform.run(() => front.callMethod(({ id }) => pause(20_000).then(() => id), true))).toBe(
      "A",
    );
  });
});
