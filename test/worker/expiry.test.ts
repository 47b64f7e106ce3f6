import { abortAllDurableObjects, runInDurableObject } from "cloudflare:test";
import { expect, it } from "vitest";
import { until } from "../support/until.ts";
import { ask, ids, leaderOf, post, statusOf, stubOf } from "./support/cluster.ts";

const alarms = () =>
  Promise.all(ids.map((id) => runInDurableObject(stubOf(id), (_, { storage }) => storage.getAlarm())));

async function put(key: string, duration: string): Promise<void> {
  await until("the put is accepted", async () => {
    const { status } = await ask(`/v1/kv/${key}?expire-in=${duration}`, { method: "PUT", body: "4711" });
    return status === 200 || undefined;
  });
}

it("the single cluster's alarms survive a restart, delete a key without a request, and move to the next expiry", async () => {
  await leaderOf();
  await put("later", "1h");
  await put("soon", "4s");
  const inAnHour = Date.now() + 3_500_000;
  await abortAllDurableObjects();
  for (const id of ids) await statusOf(id);
  await until(
    "all alarms are for the later key",
    async () => (await alarms()).every((at) => at! > inAnHour) || undefined,
  );
  expect((await ask("/v1/kv/?keys&stale")).json()).toEqual(["later"]);
});

it("writers of batches of long keys do not outrun the deletions", {
  tags: "long",
  timeout: 60_000,
}, async () => {
  const leader = await leaderOf();
  await put("first", "1h");
  const { term } = await statusOf(leader);
  // The keys are due at once, so what is left depends on the order of entries, and not on the machine's speed.
  const expiresAt = Date.now() - 1000;
  const write = async (writer: number) => {
    for (let batch = 0; batch < 12; batch++) {
      const keys = Array.from({ length: 600 }, (_, n) => `k/${batch}/${writer}/${n}/`.padEnd(500, "k"));
      const ops = keys.map((key) => ({ putExpiring: key, value: "v", expiresAt }));
      const reply = await post(`/${leader}/v1/kv`, { ops }, { "content-type": "application/json" });
      expect(reply.status).toBe(200);
    }
  };
  await Promise.all([write(0), write(1)]);
  expect((await ask(`/${leader}/v1/kv/k/5/?keys&stale`)).status).toBe(404);
  expect((await statusOf(leader)).term).toBe(term);
  await until(
    "no key is overdue",
    async () =>
      (await ask(`/${leader}/metrics`)).text.includes("\nraft_lite_expiry_overdue_seconds 0\n") || undefined,
  );
});
