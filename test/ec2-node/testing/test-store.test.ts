import { scheduler } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { Lock } from "../../../exports/client.ts";
import { UnknownOutcomeError } from "../../../exports/client.ts";
import type { TestStore } from "../../../exports/testing.ts";
import { createTestStore } from "../../../exports/testing.ts";
import { Client } from "../../../shared/client/client.ts";

const TIMERS = {
  "real timers": () => undefined,
  "Vitest's fake timers": () => vi.useFakeTimers({ now: new Date("2020-01-01T00:00:00.007Z") }),
  "fake microtasks too": () =>
    vi.useFakeTimers({
      toFake: [
        "setTimeout",
        "clearTimeout",
        "setImmediate",
        "Date",
        "performance",
        "hrtime",
        "queueMicrotask",
      ],
    }),
};

let store: TestStore;
let client: Client;

function useStore(installTimers: () => unknown): void {
  beforeEach(async () => {
    installTimers();
    store = await createTestStore();
    client = store.createClient();
  });
  afterEach(async () => {
    await store.close();
    vi.useRealTimers();
  });
}

/** Lets the calls that were started run until they wait. */
const settle = (): Promise<void> => scheduler.yield();
const errorOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);
const untilLost = ({ lost }: Lock) => new Promise((resolve) => lost.addEventListener("abort", resolve));

describe.each(Object.entries(TIMERS))("with %s", (_, installTimers) => {
  useStore(installTimers);

  test("the real client works, and stores are independent", async () => {
    expect(client).toBeInstanceOf(Client);
    await client.put("a/../ü ?", Uint8Array.of(0, 255));
    expect((await store.createClient().get("a/../ü ?"))?.value).toEqual(Uint8Array.of(0, 255));
    expect((await client.update("n", () => "1"))?.text()).toBe("1");
    expect((await client.txn([{ verb: "get", key: "n" }])).ok).toBe(true);
    await client.command("SET x=5");
    expect(await client.keys("")).toEqual(["a/../ü ?", "n", "x"]);
    expect((await client.changes("x").next()).value?.changed).toHaveLength(1);
    expect(await client.members()).toEqual([await client.leader()]);
    expect(await client.health()).toMatchObject({ healthy: true });
    expect(await client.status()).toMatchObject({ state: "Leader" });
    const other = await createTestStore();
    expect(await other.createClient().list("")).toEqual([]);
    await other.close();
    expect(await client.get("n")).not.toBeNull();
  });

  test("an advance by exactly the TTL deletes the key, and tells its watch", async () => {
    const watch = client.watch("code");
    for (const expireInMs of [10_001, 300_000, 365 * 86_400_000]) {
      await client.put("code", "1", { expireInMs });
      expect((await watch.next()).value?.entry).not.toBeNull();
      const next = watch.next();
      await store.advance(expireInMs);
      expect(await client.get("code", { stale: true })).toBeNull();
      expect((await next).value?.entry).toBeNull();
    }
  });

  test("thousands of keys are listed, and expire in one advance", { tags: "long" }, async () => {
    const value = "v".repeat(100);
    await client.batch(
      Array.from({ length: 4000 }, (_, at) => ({ put: `k${at}`, value, expireInMs: 60_000 })),
    );
    expect(await client.list("k")).toHaveLength(4000);
    await store.advance(60_000);
    expect(await client.keys("k")).toEqual([]);
  });

  test("locks and registrations outlast an advance", async () => {
    const lock = await client.lock("job");
    await client.register("me", "here");
    await store.advance(86_400_000);
    expect(await store.createClient().tryLock("job")).toBeNull();
    expect(lock.lost.aborted).toBe(false);
    expect(await client.get("me")).not.toBeNull();
  });

  test("contending clients take turns", async () => {
    const increment = async (own: Client) => {
      for (let round = 0; round < 3; round++) {
        const lock = await own.lock("job");
        await own.put("n", String(Number((await own.get("n"))?.text() ?? 0) + 1));
        await lock.release();
      }
    };
    await Promise.all([client, client, store.createClient()].map(increment));
    expect((await client.get("n"))?.text()).toBe("9");
  });

  test("revoke fires lost before a waiter acquires, and ends the session", async () => {
    const lock = await client.lock("job");
    await client.txn([{ verb: "lock", key: "other", value: "", session: lock.session }]);
    const waiter = store
      .createClient()
      .lock("job")
      .then(() => lock.lost.aborted);
    await settle();
    await store.revoke(lock);
    expect(lock.lost.reason).toMatchObject({ code: "lock-lost" });
    expect(await waiter).toBe(true);
    expect(await client.get("other")).toBeNull();
  });

  test("revoke works in an outage, and ignores a lock that has ended", async () => {
    const revoked = await client.lock("job");
    store.setReachable(false);
    await store.revoke(revoked);
    store.setReachable(true);
    const released = (await client.tryLock("job"))!;
    await released.release();
    const held = await client.lock("job");
    await store.revoke(revoked);
    await store.revoke(released);
    expect((await client.get("job"))?.session).toBe(held.session);
  });

  test("a revoked leader is elected again", async () => {
    let terms = 0;
    await client.elect("leader", async (lock) => {
      if (++terms < 3) await store.revoke(lock);
    });
    expect(terms).toBe(3);
  });

  test("close ends calls, watches, locks and registrations", async () => {
    const lock = await client.lock("job");
    const me = await client.register("me", "here");
    const watches = [client.watch("k"), client.watch({ prefix: "k" }), client.changes("k")];
    for (const watch of watches) await watch.next();
    const calls = () => [client.lock("job"), client.elect("leader", untilLost), client.register("you", "")];
    const waiting = [
      ...watches.map((one) => one.next()),
      client.lock("job"),
      client.elect("leader", untilLost),
    ].map(errorOf);
    await settle();
    const begun = [...calls(), client.put("k", ""), client.update("k", () => "")].map(errorOf);
    await store[Symbol.asyncDispose]();
    expect(lock.lost.reason).toMatchObject({ code: "lock-lost", cause: { code: "stopped" } });
    expect(me.ended.reason).toMatchObject({ code: "stopped" });
    store.setReachable(true);
    const later = [...calls(), client.get("k"), client.health(), me.set(""), store.advance(1)].map(errorOf);
    for (const error of [...waiting, ...begun, ...later])
      expect(await error).toMatchObject({ code: "stopped" });
    await Promise.all([lock.release(), me.release(), store.revoke(lock), store.close()]);
    if (vi.isFakeTimers()) expect(vi.getTimerCount()).toBe(0);
  });
});

describe("as fake time passes", () => {
  useStore(TIMERS["Vitest's fake timers"]);

  test("the clock is the date plus all advances, and at most 200 ms for a deletion", async () => {
    const aheadMs = async () => {
      await client.put("k", "", { expireInMs: 1000 });
      return (await client.get("k"))!.expiresAt!.getTime() - 1000 - Date.now();
    };
    await store.advance(5);
    await store.advance(6);
    expect(await aheadMs()).toBe(11);
    await store.advance(999);
    expect(await client.get("k")).not.toBeNull();
    await store.advance(1);
    expect(await aheadMs()).toSatisfy((ms: number) => ms >= 1011 && ms <= 1211);
    vi.advanceTimersByTime(1200);
    expect(await client.get("k")).toBeNull();
  });

  test("keys expire after the date was set back", async () => {
    vi.setSystemTime(new Date("2030-01-01"));
    await client.put("k", "");
    vi.setSystemTime(new Date("2021-01-01"));
    await client.put("k", "", { expireInMs: 5000 });
    await store.advance(5000);
    expect(await client.get("k")).toBeNull();
  });

  test("renewals keep a lock, except in an outage", async () => {
    const lock = await client.lock("job");
    await vi.advanceTimersByTimeAsync(30_000);
    expect(lock.lost.aborted).toBe(false);
    store.setReachable(false);
    await vi.advanceTimersByTimeAsync(10_000);
    expect(lock.lost.aborted).toBe(true);
  });

  test.each([1, 100, 10_000])(
    "a write whose response is lost for %i ms has an unknown outcome, and takes effect once",
    async (timeoutMs) => {
      const before = (await client.put("k", "old")).modifyIndex;
      store.setResponding(false);
      const write = errorOf(client.batch([{ put: "k", value: "new" }, { delete: "other" }], { timeoutMs }));
      await vi.advanceTimersByTimeAsync(timeoutMs + 200);
      expect(await write).toBeInstanceOf(UnknownOutcomeError);
      store.setResponding(true);
      const entry = await client.get("k");
      expect([entry?.text(), entry?.modifyIndex]).toEqual(["new", before + 1]);
    },
  );

  test.each([50, 7_000])(
    "calls and watches get their results if responses return after %i ms",
    async (afterMs) => {
      const watch = client.watch("k");
      await watch.next();
      store.setResponding(false);
      const results = Promise.all([client.put("k", "new", { cas: 0 }), watch.next()]);
      const onResults = vi.fn();
      void results.then(onResults);
      await vi.advanceTimersByTimeAsync(afterMs);
      expect(onResults).not.toHaveBeenCalled();
      store.setResponding(true);
      await vi.advanceTimersByTimeAsync(1_000);
      const [written, { value }] = await results;
      expect([written.ok, value?.entry?.text()]).toEqual([true, "new"]);
      await watch.return();
    },
  );

  test("nothing is executed while the store is both silent and unreachable", async () => {
    store.setResponding(false);
    store.setReachable(false);
    const write = errorOf(client.put("k", "", { timeoutMs: 100 }));
    await vi.advanceTimersByTimeAsync(100);
    expect(await write).toMatchObject({ outcome: "none" });
    store.setReachable(true);
    store.setResponding(true);
    expect(await client.get("k")).toBeNull();
  });

  test("an outage breaks requests; calls retry until their timeout, and watches resume", async () => {
    const onRetry = vi.fn();
    const watch = client.watch("k", { onRetry });
    await watch.next();
    const next = watch.next();
    await settle();
    store.setReachable(false);
    const hasty = errorOf(store.createClient({ timeoutMs: 500 }).put("k", "hasty"));
    const patient = client.put("k", "patient");
    await vi.advanceTimersByTimeAsync(500);
    expect(onRetry.mock.calls[0]![0].message).toContain("connection reset");
    expect(await hasty).toMatchObject({ code: "unreachable", outcome: "none" });
    store.setReachable(true);
    await vi.advanceTimersByTimeAsync(10_000);
    expect((await patient).ok).toBe(true);
    expect((await next).value?.entry?.text()).toBe("patient");
  });

  test("concurrent updates complete", async () => {
    const updates = [1, 2, 3].map(() => client.update("n", (old) => `${old?.text() ?? ""}x`));
    await vi.advanceTimersByTimeAsync(10_000);
    await Promise.all(updates);
    expect((await client.get("n"))?.text()).toBe("xxx");
  });

  test.each([true, false])(
    "close ends the renewals of a stopping leader (reachable: %s)",
    async (isReachable) => {
      const shutdown = new AbortController();
      await new Promise<void>((onLead) => {
        void client.elect("leader", () => new Promise(() => onLead()), { signal: shutdown.signal });
      });
      shutdown.abort();
      store.setReachable(isReachable);
      await vi.advanceTimersByTimeAsync(5_000);
      expect(vi.getTimerCount()).toBeGreaterThan(0);
      await store.close();
      await settle();
      expect(vi.getTimerCount()).toBe(0);
    },
  );

  test("close fires ended during an outage", async () => {
    const me = await client.register("me", "here");
    store.setReachable(false);
    await settle();
    await store.close();
    expect(me.ended.reason).toMatchObject({ code: "stopped" });
  });

  test("a session without renewals ends in real time", { tags: "long" }, async () => {
    await client.lock("job", { ttlMs: 2000 });
    const watch = client.watch("job");
    await watch.next();
    expect((await watch.next()).value?.entry).toBeNull();
  });
});

describe("in real time", () => {
  useStore(TIMERS["real timers"]);

  test("a loop of calls lets timers fire", async () => {
    const timeout = AbortSignal.timeout(1);
    for (let calls = 0; calls < 1000 && !timeout.aborted; calls++) await client.get("k", { stale: true });
    expect(timeout.aborted).toBe(true);
  });

  test.each([-1, Number.NaN, 1e15, "5"])("advance refuses %s", async (ms) => {
    await expect(store.advance(ms as number)).rejects.toMatchObject({ code: "wrong-usage" });
  });

  test("revoke refuses anything but a lock of its store", async () => {
    const other = await createTestStore();
    for (const lock of [await client.lock("job"), null, "job"])
      await expect(other.revoke(lock as Lock)).rejects.toMatchObject({ code: "wrong-usage" });
    await other.close();
  });
});
