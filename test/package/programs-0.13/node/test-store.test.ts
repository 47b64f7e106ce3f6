import { createTestStore } from "raft-lite/testing";
import { expect, test } from "vitest";

test("a sign-in code expires", async () => {
  await using store = await createTestStore();
  const client = store.createClient();
  await client.put("code/ann", "4711", { expireInMs: 300_000 });

  await store.advance(290_000);
  expect((await client.get("code/ann"))?.text()).toBe("4711");
  await store.advance(10_000);
  expect(await client.get("code/ann")).toBeNull();
});

test("another worker takes over a lost lock", async () => {
  await using store = await createTestStore();
  const lock = await store.createClient().lock("jobs/report");

  await store.revoke(lock);
  expect(lock.lost.aborted).toBe(true);
  const next = await store.createClient().lock("jobs/report");
  expect(next.token).toBeGreaterThan(lock.token);
});

test("a failed write may have taken effect", async () => {
  await using store = await createTestStore();
  const client = store.createClient({ timeoutMs: 500 });

  store.setReachable(false);
  await expect(client.put("color", "red")).rejects.toMatchObject({ outcome: "none" });
  store.setReachable(true);

  store.setResponding(false);
  await expect(client.put("color", "blue")).rejects.toMatchObject({ outcome: "unknown" });
  store.setResponding(true);
  expect((await client.get("color"))?.text()).toBe("blue");
});
