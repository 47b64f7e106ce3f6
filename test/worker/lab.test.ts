import { abortAllDurableObjects, evictDurableObject } from "cloudflare:test";
import { describe, expect, it } from "vitest";
import { until } from "../support/until.ts";
import { ask, command, expectLog, ids, leaderOf, ORIGIN, statusOf, stubOf } from "./support/cluster.ts";

/** Runs the lab assignment's scenarios in order, on one shared cluster. */
describe("three Durable Objects", () => {
  const commands: string[] = [];
  const set = async (text: string) => {
    const reply = await command(text);
    expect(reply.json()).toMatchObject({ ok: true, index: commands.length, result: "OK" });
    commands.push(text);
  };

  it("the Durable Objects elect a leader after the first request", async () => {
    expect((await ask("/A/status")).json()).toMatchObject({ node: "A", log: [], commitIndex: -1 });
    await leaderOf();
  });

  it("a command is replicated to every Durable Object", async () => {
    await set("SET x=5");
    await expectLog(commands);
  });

  it("every Durable Object accepts writes and reads", async () => {
    for (const id of ids) {
      expect((await ask(`/${id}/v1/kv/k${id}`, { method: "PUT", body: id })).text).toBe("true");
      commands.push(`PUT k${id} (1 bytes)`);
      expect((await ask(`/${id}/v1/kv/kA?raw`)).text).toBe("A");
    }
    await expectLog(commands);
  });

  it("the nodes' addresses are shown under the URL that the client used", async () => {
    const leader = await leaderOf();
    const follower = ids.find((id) => id !== leader)!;
    const host = new URL(ORIGIN).host;
    expect((await ask(`/${follower}/v1/status/leader`)).json()).toBe(`${host}/${leader}`);
    expect((await ask("/A/v1/status/peers")).json<string[]>().sort()).toEqual(
      ids.map((id) => `${host}/${id}`),
    );
    const { raft } = await statusOf("B");
    expect(raft).toMatchObject({ address: `${ORIGIN}/B`, leaderAddress: `${ORIGIN}/${leader}` });
    const refused = await ask(`/${follower}/command`, {
      method: "POST",
      headers: { "raft-forward": "never" },
      body: '{"cmd":"SET never=1"}',
    });
    expect(refused.status).toBe(403);
    expect(refused.json()).toMatchObject({ error: "Not leader", leader, leaderUrl: `${ORIGIN}/${leader}` });
  });

  it("the cluster keeps serving when its leader is stopped, and the old leader catches up", async () => {
    const leader = await leaderOf();
    const others = ids.filter((id) => id !== leader);
    const { term } = await statusOf(leader);
    expect((await ask(`/${leader}/chaos/stop`, { method: "POST" })).json()).toEqual({ ok: true });
    const stopped = await ask(`/${leader}/command`, { method: "POST", body: '{"cmd":"SET no=1"}' });
    expect(stopped.status).toBe(503);
    expect(stopped.json()).toMatchObject({ ok: false, code: "stopped", outcome: "none" });
    expect((await ask(`/${leader}/health`)).json()).toMatchObject({ code: "stopped" });
    const ofGo = await ask(`/${leader}/v1/kv/x`, { headers: { "user-agent": "Go-http-client/1.1" } });
    expect([ofGo.status, ofGo.json().code]).toEqual([500, "stopped"]);

    const next = await leaderOf(others);
    expect((await statusOf(next)).term).toBeGreaterThan(term);
    await set("SET y=10");
    await expectLog(commands, others);

    expect((await ask(`/${leader}/chaos/start`, { method: "POST" })).json()).toEqual({ ok: true });
    await expectLog(commands);
  });

  it("a stopped node stays stopped across eviction, and stop and start are idempotent", async () => {
    for (const twice of [1, 2]) {
      expect((await ask("/C/chaos/stop", { method: "POST" })).status, `time ${twice}`).toBe(200);
    }
    await evictDurableObject(stubOf("C"));
    expect((await ask("/C/status")).status).toBe(503);
    await set("SET while=stopped");
    for (const twice of [1, 2]) {
      expect((await ask("/C/chaos/start", { method: "POST" })).status, `time ${twice}`).toBe(200);
    }
    await expectLog(commands);
  });

  it("a crashed Durable Object restarts automatically with its data", async () => {
    const leader = await leaderOf();
    for (const id of [ids.find((one) => one !== leader)!, leader]) {
      const { raft } = await statusOf(id);
      const boot = await bootOf(id);
      expect((await ask(`/${id}/chaos/crash`, { method: "POST" })).json()).toEqual({ ok: true });
      await until(`${id} has died and come back`, async () => ((await bootOf(id)) > boot ? true : undefined));
      expect((await statusOf(id)).raft.storeId).toBe(raft.storeId);
      await leaderOf();
      await set(`SET after=${id}`);
      await expectLog(commands);
    }
  });

  it("no data is lost when all Durable Objects are aborted at once", async () => {
    const before = await Promise.all(ids.map(statusOf));
    await abortAllDurableObjects();
    await leaderOf();
    await expectLog(commands);
    for (const [position, id] of ids.entries()) {
      const after = await statusOf(id);
      expect(after.term).toBeGreaterThanOrEqual(before[position]!.term);
      expect(after.raft.storeId).toBe(before[position]!.raft.storeId);
    }
    await set("SET z=20");
    await expectLog(commands);
  });
});

/** How often the node has been started. */
async function bootOf(id: string): Promise<number> {
  const { text, status } = await ask(`/${id}/metrics`);
  expect(status).toBe(200);
  return Number(/^raft_lite_boot\S* (\d+)$/m.exec(text)?.[1]);
}
