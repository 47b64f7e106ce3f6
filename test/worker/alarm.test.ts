import { abortAllDurableObjects, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { describe, expect, it, vi } from "vitest";
import { BACKSTOP_MS } from "../../worker/config/defaults.ts";
import { until } from "../support/until.ts";
import { ask, command, ids, leaderOf, metricOf, ORIGIN, stubOf, testEnv } from "./support/cluster.ts";
import { faultsOf } from "./support/faulty-object.ts";

const alarmOf = (id: string) => runInDurableObject(stubOf(id), (_, { storage }) => storage.getAlarm());

/** Returns the number of rows that the Durable Object has written since it was constructed. */
const changesOf = (id: string) =>
  runInDurableObject(
    stubOf(id),
    (_, { storage }) => storage.sql.exec<{ n: number }>("SELECT total_changes() AS n").one().n,
  );

describe("a Durable Object's storage", () => {
  it("heartbeats write no rows and do not change the Durable Object's alarm", {
    tags: "extended",
  }, async () => {
    await leaderOf();
    expect((await command("SET x=1")).status).toBe(200);
    // Wait for a few messages, so that the followers have learned of the commit and responded.
    const messages = await Promise.all(ids.map((id) => metricOf(id, "messages_total")));
    const beaten = (by: number) =>
      until(`${by} messages have come in everywhere`, async () => {
        const now = await Promise.all(ids.map((id) => metricOf(id, "messages_total")));
        return now.every((count, at) => count >= messages[at]! + by) ? true : undefined;
      });
    await beaten(5);
    const before = await Promise.all(ids.map(changesOf));
    const alarms = await Promise.all(ids.map(alarmOf));
    await beaten(30);
    expect(await Promise.all(ids.map(changesOf))).toEqual(before);
    expect(await Promise.all(ids.map(alarmOf))).toEqual(alarms);
    // Control: the row count does increase after a write.
    expect((await command("SET x=2")).status).toBe(200);
    expect(await changesOf(await leaderOf())).toBeGreaterThan(Math.min(...before));
  });

  it("a Durable Object has an alarm only while a session has a TTL", async () => {
    expect(await Promise.all(ids.map(alarmOf))).toEqual([null, null, null]);
    expect((await ask("/v1/session/create", { method: "PUT", body: '{"TTL":"1h"}' })).status).toBe(200);
    for (const id of ids) {
      const at = await until(`${id} has an alarm`, async () => (await alarmOf(id)) ?? undefined);
      expect(at).toBeGreaterThan(Date.now());
      expect(at).toBeLessThanOrEqual(Date.now() + BACKSTOP_MS);
    }
    const alarms = await Promise.all(ids.map(alarmOf));
    const messages = await metricOf("B", "messages_total");
    await until(
      "heartbeats have come",
      async () => (await metricOf("B", "messages_total")) >= messages + 30 || undefined,
    );
    expect(await Promise.all(ids.map(alarmOf))).toEqual(alarms);
  });
});

describe("the alarm", () => {
  it("a pending alarm is not set again, however often the Durable Object restarts", {
    tags: "extended",
  }, async () => {
    const stub = () => testEnv.FAULTY.getByName("pending");
    const ended = async () => (await stub().fetch(`${ORIGIN}/status`)).text();
    const session = await stub().fetch(`${ORIGIN}/v1/session/create`, {
      method: "PUT",
      body: '{"TTL":"1h"}',
    });
    expect(await session.text()).toContain("ID");
    const at = await runInDurableObject(stub(), (_, { storage }) => storage.getAlarm());
    for (const times of [2, 3]) {
      await abortAllDurableObjects();
      await until("it is open again", async () => {
        await ended();
        return faultsOf("pending").openings === times ? true : undefined;
      });
    }
    expect(faultsOf("pending").alarmsSet).toBe(1);
    expect(await runInDurableObject(stub(), (_, { storage }) => storage.getAlarm())).toBe(at);
  });

  it("the alarm is rescheduled after it fires", async () => {
    expect(await runDurableObjectAlarm(stubOf("A"))).toBe(true);
    expect(await alarmOf("A")).toBeGreaterThan(Date.now() + BACKSTOP_MS / 2);
  });

  it("the alarm restarts an evicted node, which then wakes its peers", async () => {
    expect((await command("SET x=2")).status).toBe(200);
    const boots = await Promise.all(ids.map((id) => metricOf(id, "boot")));
    await abortAllDurableObjects();
    expect(await runDurableObjectAlarm(stubOf("B"))).toBe(true);
    await leaderOf();
    for (const [at, id] of ids.entries()) expect(await metricOf(id, "boot")).toBeGreaterThan(boots[at]!);
    expect((await ask("/A/v1/kv/x?raw")).text).toBe("2");
  });

  it("a stopped node has no alarm until it is started again", async () => {
    expect((await ask("/C/chaos/stop", { method: "POST" })).status).toBe(200);
    expect(await alarmOf("C")).toBeNull();
    expect((await ask("/C/chaos/start", { method: "POST" })).status).toBe(200);
    await until("C has an alarm again", async () => (await alarmOf("C")) ?? undefined);
  });

  it("the alarm restarts a crashed node without any request or RPC", async () => {
    // Stop A's peers, because their RPCs would restart A before its alarm does.
    for (const id of ["B", "C"]) await ask(`/${id}/chaos/stop`, { method: "POST" });
    const log = vi.spyOn(console, "log");
    expect((await ask("/A/chaos/crash", { method: "POST" })).status).toBe(200);
    await until("A says that it has started", async () =>
      log.mock.calls.some(([line]) => /^\[Node A\] Started from storage, .* \(term \d/.test(line))
        ? true
        : undefined,
    );
    expect(log).toHaveBeenCalledWith("[Node A] Crashing on request");
    log.mockRestore();
    for (const id of ["B", "C"]) await ask(`/${id}/chaos/start`, { method: "POST" });
    await leaderOf();
  });
});
