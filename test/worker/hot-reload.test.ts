import { env } from "cloudflare:workers";
import { afterEach, describe, expect, it, vi } from "vitest";
import { RELOAD_REASON } from "../../shared/groups/reload.ts";
import { createRaftObject } from "../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../worker/front/create-raft-worker.ts";
import { until } from "../support/until.ts";
import { ids, ORIGIN } from "./support/cluster.ts";
import { counter, Stage } from "./support/stage.ts";
import type { StagedMember } from "./support/staged-member.ts";
import { hotReload, memberMakers } from "./support/staged-member.ts";

const logged = vi.spyOn(console, "error");

afterEach(() => {
  const lines = logged.mock.calls.splice(0).flat();
  expect(
    lines.filter((line) => /has failed|failed \(|next attempt|will restart automatically/.test(line)),
  ).toEqual([]);
});

describe("a group after a hot reload", () => {
  it("during hot reloads, a group executes each command once and all members stay healthy", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    const counts: number[] = [];
    const client = async () => {
      for (let sent = 0; sent < 20; sent++) if (counts.push(await room.add(1)) % 8 === 0) hotReload();
    };
    await Promise.all([client(), client()]);
    expect(counts.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 40 }, (_, at) => at + 1));
    expect(await room.count()).toBe(40);
    for (const id of ids)
      await until(`${id} is healthy`, async () => (await stage.ask(`/g/room/${id}/health`)).status === 200);
  });

  it("after a hot reload, requests still go to the preferred leader A first, even in a group without data", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    await room.count();
    stage.takeAsked();
    hotReload();
    expect([await room.count(), stage.takeAsked()]).toEqual([0, "AA"]);
    expect([await room.count(), stage.takeAsked()]).toEqual([0, "A"]);
  });

  it("a hot reload causes no warning in a group's health", async () => {
    const stage = new Stage();
    await stage.put("key", "1");
    await stage.silence();
    hotReload();
    const health = (await stage.ask("/g/room/health")).json();
    expect([health.ok, health.warning]).toEqual([true, undefined]);
  });
});

describe("the single cluster after a hot reload", () => {
  const Node = createRaftObject(class {}) as unknown as new (state: object, env: object) => object;
  const { STAGED } = env as unknown as { STAGED: DurableObjectNamespace<StagedMember> };

  function clusterOf(id: string) {
    const own = { RAFT: STAGED, RAFT_NODES: `${id}=do` };
    const worker = createRaftWorker();
    memberMakers.set(id, (state) => new Node(state, own));
    return {
      ask: async (init?: RequestInit) =>
        await (await worker.fetch(new Request(`${ORIGIN}/v1/kv/key${init ? "" : "?raw"}`, init), own)).text(),
      call: (retryUnknown: boolean) =>
        worker.call(own, async (stub) => await (await stub.fetch(`${ORIGIN}/v1/kv/key?raw`)).text(), {
          retryUnknown,
        }),
    };
  }

  it("after a hot reload, the cluster keeps its data and serves reads without a backoff", async () => {
    const { ask } = clusterOf("reading");
    for (const body of "1234") {
      await ask({ method: "PUT", body });
      hotReload();
      expect(await ask()).toBe(body);
    }
  });

  it("after a hot reload, no write is retried, and a method call is retried only with retryUnknown", async () => {
    const { ask, call } = clusterOf("writing");
    await ask({ method: "PUT", body: "1" });
    hotReload();
    const problem = JSON.parse(await ask({ method: "DELETE" }));
    expect(problem).toMatchObject({ code: "node-unreachable", outcome: "unknown" });
    expect(await ask()).toBe("1");
    hotReload();
    expect(await call(true)).toBe("1");
    hotReload();
    await expect(call(false)).rejects.toThrow(RELOAD_REASON);
  });
});
