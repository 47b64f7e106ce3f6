import { afterEach, expect, test, vi } from "vitest";
import { createTestStore } from "../../../exports/testing.ts";
import { expectEverydayCalls } from "../../support/everyday-calls.ts";

afterEach(() => void vi.useRealTimers());

test.each(["real", "fake"])("the everyday calls work in the test store, with %s timers", async (timers) => {
  if (timers === "fake") vi.useFakeTimers();
  await using store = await createTestStore();
  const [client, other] = [store.createClient(), store.createClient()];
  await expectEverydayCalls(client);
  const count = (one = client) => one.increment("n", { expireInMs: 60_000 });
  expect((await Promise.all([count(), count(other), count(), count(other)])).toSorted()).toEqual([
    1, 2, 3, 4,
  ]);
  await store.advance(60_000);
  expect([await client.take("n"), await count()]).toEqual([null, 1]);
});

test("with fake timers, a steady series of increments never waits for a timer", async () => {
  vi.useFakeTimers();
  await using store = await createTestStore();
  const client = store.createClient();
  for (let count = 1; count <= 40; count++) {
    for (const key of ["ann", "bob"]) expect(await client.increment(key)).toBe(count);
    await vi.advanceTimersByTimeAsync(100);
  }
});
