import { expect, test, vi } from "vitest";
import { HostMetrics } from "../../../ec2-node/http/host-metrics.ts";
import { SlowRequests } from "../../../ec2-node/http/slow-requests.ts";
import type { WaitState } from "../../../shared/health/status.ts";
import { createHandlerWith } from "../../../shared/http/handler.ts";
import { pause, twoClients } from "../../shared/client/lock/support.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import type { World } from "../../support/virtual/world.ts";

const LONG = { tags: "long" };

/** Serves one node of a cluster in virtual time as a Node process does, and collects the lines about slow requests. */
async function start(ids: string[], choose = (world: World): Machine => world.leader) {
  const { world, get } = await twoClients(ids);
  vi.stubGlobal("setInterval", (run: () => void, ms: number) => {
    const tick = (): void => {
      run();
      setTimeout(tick, ms);
    };
    setTimeout(tick, ms);
    return { unref: () => ({ refresh: () => undefined }) };
  });
  const { node, store } = choose(world);
  const lines: string[] = [];
  const metrics = new HostMetrics(
    new SlowRequests(
      () => node.waitState,
      (line) => lines.push(line),
    ),
  );
  const handle = createHandlerWith(
    (_, table) => table.map((route) => metrics.instrument(route)),
    node,
    store,
    {},
  );
  const ask = (path: string, init?: RequestInit) => handle(new Request(`http://127.0.0.1${path}`, init));
  const put = (body: RequestInit["body"] = "hidden", query = "") =>
    ask(`/v1/kv/hidden?${query}`, { method: "PUT", body, duplex: "half" } as RequestInit);
  return { world, get, lines, ask, put };
}

const mainly = (cause: string) =>
  expect.stringMatching(new RegExp(`^Slow request: PUT /v1/kv/KEY took [\\d.]+ s: [\\d.]+ s ${cause}`));

test("fast requests and blocking reads get no line", async () => {
  const { get, lines, ask, put } = await start(["A"]);
  const index = (await get(put().then(() => ask("/v1/kv/hidden")))).headers.get("x-consul-index");
  await get(ask(`/v1/kv/hidden?index=${index}&wait=3s`));
  expect(lines).toEqual([]);
});

test.for([
  ["a single node", ["A"], (world: World) => world.machines],
  ["all nodes", ["A", "B", "C"], (world: World) => world.machines],
  ["the followers", ["A", "B", "C"], (world: World) => world.followers],
] as const)("a slow disk at %s is named", LONG, async ([, ids, slow]) => {
  const { world, get, lines, put } = await start([...ids]);
  for (const machine of slow(world)) machine.syncMs = 1500;
  await get(put());
  expect(lines).toEqual([mainly("replication and disk")]);
});

test("a missing leader is named, from the moment it fell silent, and at a bounded rate", LONG, async () => {
  const { world, get, lines, put } = await start(["A", "B", "C"], ({ followers }) => followers[0]!);
  for (const machine of world.machines) world.isolate(machine);
  const flood = () => get(Promise.all(Array.from({ length: 50 }, () => put("hidden", "timeout=1200"))));
  await flood();
  await flood();
  expect(lines).toEqual([mainly("without a leader")]);
  await world.run(10_000);
  await flood();
  expect(lines.slice(1)).toEqual([expect.stringContaining("without a leader (and 99 more since")]);
  expect(lines.join()).not.toContain("hidden");
});

test.for(["60s", "1500"])("a full write window is named, with the timeout %s", LONG, async (timeout) => {
  const { world, get, lines, put } = await start(["A"]);
  world.leader.syncMs = 300;
  const value = new Uint8Array(900_000);
  await get(Promise.all(Array.from({ length: 60 }, () => put(value, `timeout=${timeout}`))));
  expect(lines).toContainEqual(mainly("waiting its turn"));
});

test("a slow upload is not blamed on the cluster", async () => {
  const { get, lines, put } = await start(["A"]);
  await get(put(new ReadableStream({ pull: (controller) => pause(1500).then(() => controller.close()) })));
  expect(lines).toEqual([mainly("receiving the request$")]);
});

test.each([
  [{ applyMs: 1500 }, "applying"],
  [{ diskWaitMs: 1500 }, "replication and disk"],
  [{}, "waiting its turn"],
])("a blocked event loop with %j counts as %s", (change, cause) => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  const state: WaitState = { waitsFor: null, applyMs: 0, diskWaitMs: 0 };
  const lines: string[] = [];
  const read = vi.fn(() => ({ ...state, ...change })).mockReturnValueOnce(state);
  const slow = new SlowRequests(read, (line) => lines.push(line));
  now.mockReturnValue(1500);
  slow.sample(1400);
  slow.report("PUT /v1/kv/KEY", { startedAt: 0, receivedAt: 0, queuedMs: 0 });
  now.mockRestore();
  expect(lines).toEqual([mainly(cause)]);
});
