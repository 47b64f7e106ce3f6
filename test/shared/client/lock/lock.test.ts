import { expect, test, vi } from "vitest";
import type { Lock } from "../../../../shared/client/lock/held-lock.ts";
import { observe } from "../../../page/support.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { breakOff, pause, twoClients, withoutAcquire } from "./support.ts";

test("a held lock outlives its TTL and a leader crash, and a waiting client writes nothing until the release", {
  tags: "long",
}, async () => {
  const { client, other, get, world, sessions } = await twoClients(["A", "B", "C"]);
  const lock = await get(client.lock("job", { holder: "me" }));
  expect(await get(other.get("job"))).toMatchObject({ session: lock.session, lockIndex: 1 });
  const waiter = new Waiting(other.lock("job"));
  await world.run(500);
  world.leader.crash();
  await world.run(5_000);
  const { lastIndex } = world.leader.raft;
  await world.run(20_000);
  expect([lock.lost.aborted, waiter.isPending, world.leader.raft.lastIndex]).toEqual([
    false,
    true,
    lastIndex,
  ]);
  void lock[Symbol.asyncDispose]();
  expect(lock.lost.reason).toMatchObject({ code: "lock-released" });
  const next = await world.answer(waiter, 500);
  expect(next.token).toBeGreaterThan(lock.token);
  await get(next.release());
  expect([await get(other.keys("")), sessions()]).toEqual([[], []]);
});

test("a failed `tryLock`, and a `lock` call that times out or is aborted, leave no session behind", async () => {
  const { client, other, get, sessions } = await twoClients();
  const lock = await get(other.lock("job"));
  expect(await get(client.tryLock("job"))).toBeNull();
  await expect(get(client.lock("job", { timeoutMs: 300 }))).rejects.toMatchObject({ code: "lock-taken" });
  const stop = new AbortController();
  setTimeout(() => stop.abort("enough"), 300);
  await expect(get(client.lock("job", { signal: stop.signal }))).rejects.toBe("enough");
  expect(sessions()).toEqual([lock.session]);
});

test.each(["/session/create", "/txn"])(
  "aborting a `lock` call before the response to %s leaves the lock free",
  async (path) => {
    const { client, other, get, sessions, intercept, send, link } = await twoClients();
    const stop = new AbortController();
    if (path === "/txn") link.send = async (request) => send(await withoutAcquire(request));
    intercept(path, async (request) => {
      const reply = await send(request);
      stop.abort("enough");
      await pause(100);
      return reply;
    });
    await expect(get(client.lock("job", { signal: stop.signal }))).rejects.toBe("enough");
    expect(sessions()).toEqual([]);
    expect(await get(other.tryLock("job"))).not.toBeNull();
  },
);

test("a lock acquisition is retried if its response is lost, and fails if the cluster never responds", async () => {
  const { client, get, intercept, send, link } = await twoClients();
  link.send = async (request) => send(await withoutAcquire(request));
  intercept("/txn", (request) => send(request).then(breakOff));
  expect((await get(client.tryLock("job")))?.token).toBe((await get(client.get("job")))!.createIndex);
  link.send = breakOff;
  await expect(get(client.lock("other"))).rejects.toMatchObject({ code: "unreachable", outcome: "none" });
});

test("`lock` rechecks that it holds the lock if the process was suspended before the acquire response arrived", async () => {
  const { client, get, intercept, send, wall } = await twoClients();
  intercept("/session/create", (request) => {
    wall.aheadMs += 60_000;
    return send(request);
  });
  expect((await get(client.lock("job"))).remainingMs).toBeGreaterThan(9_000);
});

test("a lock's TTL counts from when the renewal was sent, even if the wall clock is set back", async () => {
  const { client, get, world, intercept, send, link, wall } = await twoClients();
  const { lost } = await get(client.lock("job"));
  let sentAt = 0;
  intercept("/renew", async (request) => {
    sentAt = world.now;
    link.send = breakOff;
    wall.aheadMs -= 60_000;
    await pause(1_500);
    return await send(request);
  });
  await world.until(() => lost.aborted);
  expect(world.now - sentAt).toBeCloseTo(10_000, -1);
});

test("if a lock expires while the process is suspended, its `lost` signal aborts when accessed or at the next timer", async () => {
  const { client, get, world, wall } = await twoClients();
  const [lock, { lost }] = await get(Promise.all([client.lock("a"), client.lock("b")]));
  wall.aheadMs += 10_000;
  expect(lock.lost.aborted).toBe(true);
  await world.run(251);
  expect(lost.reason).toMatchObject({ code: "lock-lost" });
});

test.each([
  ["nothing", true],
  ["key", true],
  ["session", true],
  ["key", false],
  ["session", false],
])(
  "a holder's `lost` signal fires well before another client gets the lock (deleted: %s, holder partitioned: %s)",
  async (removed, isCutOff) => {
    const { client, other, get, world, link, send, nodes } = await twoClients();
    const { lost, session } = await get(client.lock("job"));
    if (isCutOff) link.send = breakOff;
    await world.run(50);
    if (removed === "key") await get(other.delete("job"));
    if (removed === "session")
      await get(send(new Request(`${nodes[0]}/v1/session/destroy/${session}`, { method: "PUT" })));
    const waiter = new Waiting(other.lock("job"));
    await world.until(() => lost.aborted, isCutOff ? 10_000 : 200);
    await world.run(3_000);
    expect(waiter.isPending).toBe(true);
    await world.answer(waiter);
  },
);

test("a waiter survives the expiry of its session, and the old holder's late release does not affect it", async () => {
  const { client, get, world, link, send, sessions } = await twoClients();
  const old = await get(client.lock("job", { lockDelayMs: 0 }));
  const onRetry = vi.fn();
  const waiter = new Waiting(client.lock("job", { onRetry }));
  await world.run(100);
  link.send = breakOff;
  await world.until(() => sessions().length === 0);
  link.send = send;
  const { session } = await world.answer(waiter);
  await get(old.release());
  expect(await get(client.get("job"))).toMatchObject({ session });
  expect(onRetry).toHaveBeenCalled();
});

test("if the runtime lacks `Symbol.asyncDispose`, a lock uses the fallback symbol that compilers use", async () => {
  const { client, get } = await twoClients();
  const names = Object.getOwnPropertyNames(Symbol).filter(
    (name) => !["asyncDispose", "name", "length"].includes(name),
  );
  vi.stubGlobal(
    "Symbol",
    Object.assign(
      Symbol.bind(null),
      Object.fromEntries(names.map((name) => [name, Reflect.get(Symbol, name)])),
    ),
  );
  const lock = await get(client.lock("job"));
  expect(Reflect.get(lock, Symbol.for("Symbol.asyncDispose"))).toBe(lock.release);
});

test("`elect` campaigns again after losing the lock, resigns on abort, and settles with its callback's result", async () => {
  const { client, other, get, world, sessions } = await twoClients();
  const stop = new AbortController();
  const events: string[] = [];
  const lead = async ({ lost }: Lock) => {
    events.push("leads");
    await new Promise((resolve) => lost.addEventListener("abort", resolve));
    await pause(200);
    events.push("ends");
    lost.throwIfAborted();
  };
  const first = client.elect("boss", lead, { signal: stop.signal }).catch((reason: unknown) => reason);
  await world.until(() => events.length === 1);
  await get(other.delete("boss"));
  await world.until(() => events.length === 3, 1_000);
  const second = other.elect("boss", () => events.join());
  stop.abort("enough");
  expect(await get(Promise.all([first, second]))).toEqual(["enough", "leads,ends,leads,ends"]);
  await expect(get(client.elect("boss", breakOff))).rejects.toThrow(TypeError);
  expect(sessions()).toEqual([]);
});

test("a watch calls `onReconnect` once after reconnecting, even if the key has not changed", async () => {
  const { client, get, world, intercept } = await twoClients();
  const calls: string[] = [];
  const watch = client.watch("x", {
    waitMs: 100,
    onRetry: () => calls.push("away"),
    onReconnect: () => calls.push("back"),
  });
  await get(watch.next());
  intercept("/kv", breakOff);
  void watch.next();
  await world.run(500);
  expect(calls).toEqual(["away", "back"]);
  await watch.return();
});

test("the leader reports at most 40 held locks and lock-delays to the web page, each with its remaining time", async () => {
  const { client, get, world, send, nodes } = await twoClients();
  const { session } = await get(client.lock("job", { holder: "me" }));
  const seen = async () => (await observe(world.leader)).locks;
  const job = { key: "job", holder: "me", session };
  expect((await seen())?.shown).toContainEqual({
    ...job,
    isDelayed: false,
    leftMs: expect.closeTo(19_000, -3),
  });
  await get(
    client.txn(Array.from({ length: 99 }, (_, n) => ({ verb: "lock", key: `k${n}`, value: "", session }))),
  );
  await get(send(new Request(`${nodes[0]}/v1/session/destroy/${session}`, { method: "PUT" })));
  expect((await seen())?.shown).toContainEqual({
    ...job,
    isDelayed: true,
    leftMs: expect.closeTo(13_000, -3),
  });
  expect(await seen()).toMatchObject({ hasMore: true, shown: { length: 40 } });
});

test("`elect` does not run its callback again if the callback released the lock itself", async () => {
  const { client, get, sessions } = await twoClients();
  let runs = 0;
  const lead = async (lock: Lock) => {
    if (++runs === 1) await lock.release();
    return runs;
  };
  expect([await get(client.elect("boss", lead)), sessions()]).toEqual([1, []]);
});

test.each([
  { ttlMs: 2_000, delayMs: 450, renewals: 1 },
  { ttlMs: 2_000, delayMs: 0, renewals: 0 },
  { ttlMs: 10_000, delayMs: 450, renewals: 0 },
])(
  "a lock of $ttlMs ms whose acquisition is delayed by $delayMs ms starts with $renewals immediate renewals",
  async ({ ttlMs, delayMs, renewals }) => {
    const { client, get, link, send, world } = await twoClients();
    let sent = 0;
    link.send = async (request) => {
      if (request.url.includes("/renew/")) sent++;
      if (request.url.includes("/txn")) await pause(delayMs);
      return await send(await withoutAcquire(request));
    };
    const lock = await get(client.lock("job", { ttlMs }));
    await world.run(10);
    expect(sent).toBe(renewals);
    await get(lock.release());
  },
);
