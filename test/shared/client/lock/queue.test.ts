import { describe, expect, test } from "vitest";
import { CallOrder } from "../../../../shared/client/call-order.ts";
import { Client } from "../../../../shared/client/client.ts";
import type { ClientError } from "../../../../shared/client/errors.ts";
import type { LockOptions } from "../../../../shared/client/lock/lock.ts";
import { observe } from "../../../page/support.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { contended, isJoin } from "./queue-support.ts";
import { breakOff, pause, withoutAcquire } from "./support.ts";

type Stage = Awaited<ReturnType<typeof contended>>;

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

/** Lets `client` hold the lock once and queue for it again, so that releasing `held` hands the lock directly to `client`. */
async function returning({ get, enqueue, other, world }: Stage, client: Client, options: LockOptions = {}) {
  const first = await get(client.lock("job", options));
  const { call: second } = await enqueue(other);
  await get(first.release());
  const held = await world.answer(second);
  return { held, ...(await enqueue(client, options)) };
}

describe("cost", () => {
  test.each(["one client", "a client each"])(
    "16 contenders with %s get the lock in order, at less than 3 log entries per acquisition",
    { tags: "long" },
    async (kind) => {
      const { contender, get, entries, remains, world } = await contended();
      const shared = contender().client;
      const turns: { at: number; token: number }[] = [];
      const loop = async (at: number) => {
        const client = kind === "one client" ? shared : contender().client;
        for (let round = 0; round < 7; round++) {
          const lock = await client.lock("job");
          turns.push({ at, token: lock.token });
          await pause(5);
          await lock.release();
        }
      };
      const before = entries();
      await get(Promise.all(upTo(16).map(loop)));
      await world.run(300);
      expect((entries() - before) / turns.length).toBeLessThan(3);
      expect(turns.slice(16).map(({ at }) => at)).toEqual(turns.slice(0, -16).map(({ at }) => at));
      expect(turns.filter(({ token }, at) => token <= (turns[at - 1]?.token ?? 0))).toEqual([]);
      expect(await remains()).toEqual([]);
    },
  );

  test("one client's concurrent `lock` calls are served in order, and the cost per call does not grow with their number", {
    tags: "long",
  }, async () => {
    const { contender, get, entries, counts, counted, remains } = await contended();
    async function costOf(callers: number) {
      const { client, link } = contender();
      let sessions = 0;
      link.send = async (request) => {
        // Delay the first call's session, so that it is created last.
        if (request.url.includes("/create") && sessions++ === 0) await pause(50);
        return await counted(request);
      };
      const before = { ...counts, entries: entries() };
      const order: number[] = [];
      const take = async (at: number) => {
        const lock = await client.lock("job");
        order.push(at);
        if (at === 0) await pause(callers * 10);
        await lock.release();
      };
      await get(Promise.all(upTo(callers).map(take)));
      expect(order).toEqual(upTo(callers));
      expect(await remains()).toEqual([]);
      const each = (name: keyof typeof counts) => (counts[name] - before[name]) / callers;
      return {
        entries: (entries() - before.entries) / callers,
        requests: each("requests"),
        bytes: each("bytes"),
      };
    }
    const [few, many] = [await costOf(8), await costOf(80)];
    expect(many.entries).toBeLessThanOrEqual(5);
    expect(many.requests).toBeLessThan(1.2 * few.requests);
    expect(many.bytes).toBeLessThan(1.5 * few.bytes);
  });

  test("releasing a lock wakes only the next waiter, and the web page does not show waiters as locks", {
    tags: "long",
  }, async () => {
    const { contender, enqueue, get, other, world, counts } = await contended();
    let lock = await get(other.lock("job"));
    const calls = [];
    for (const at of upTo(5)) calls.push((await enqueue(contender().client, { holder: `w${at}` })).call);
    expect((await observe(world.leader)).locks?.shown).toHaveLength(2);
    for (const [at, call] of calls.entries()) {
      counts.wakes = 0;
      await get(lock.release());
      lock = await world.answer(call);
      await world.run(10);
      expect([counts.wakes, (await get(other.get("job")))?.text()]).toEqual([1, `w${at}`]);
    }
  });
});

test("after a Consul client releases a lock, the first waiter acquires it with one request", async () => {
  const { get, other, contender, enqueue, world, counts, send, nodes } = await contended();
  const put = (route: string) => get(send(new Request(`${nodes[0]}/v1/${route}`, { method: "PUT" })));
  const { ID } = (await (await put("session/create")).json()) as { ID: string };
  await put(`kv/job?acquire=${ID}`);
  const { call } = await enqueue(contender().client);
  await enqueue(other);
  counts.requests = 0;
  await put(`kv/job?release=${ID}`);
  await world.answer(call);
  expect(counts.requests).toBe(1);
});

test("the web page and GET /v1/locks list a lock's waiters in order, without the holder", async () => {
  const { get, other, contender, enqueue, world, send, nodes } = await contended();
  const held = await get(other.lock("job"));
  for (const holder of ["c", "b", "a"]) await enqueue(contender().client, { holder });
  await get(held.release());
  await world.run(100);
  const waiters = ["b", "a"].map((holder) => ({ lock: "job", holder }));
  const reply = await get(send(new Request(`${nodes[0]}/v1/locks`)));
  expect(await get(reply.json())).toMatchObject({ locks: [{ holder: "c" }], waiters });
  expect((await observe(world.leader)).locks).toMatchObject({ waiters });
});

test("a late copy of a release does not free a lock that the same session has acquired again", async () => {
  const { get, other, client, contender, enqueue, world, link, send } = await contended();
  const writes: (() => Promise<Response>)[] = [];
  link.send = async (original) => {
    // The leader would ignore the transaction in a copy of a session's creation, because the lock has a waiter.
    const request = await withoutAcquire(original);
    const body = await request.clone().text();
    if (body.includes('"Key":"job"') && /"Verb":"(lock|delete)"/.test(body))
      writes.push(() => send(new Request(request.url, { method: "PUT", body })));
    return await send(request);
  };
  const first = await get(other.lock("job"));
  const { call } = await enqueue(client);
  // This waiter does not react, so every release writes the same value to its place, which keeps its index.
  const slow = contender();
  await enqueue(slow.client);
  slow.kill();
  await get(first.release());
  let held = await world.answer(call);
  for (const _ of upTo(2)) {
    await get(held.release());
    // A copy of the first, refused attempt gives the lock to the kept session.
    await get(writes[0]!());
    held = await get(client.lock("job"));
  }
  for (const copy of writes) await get(copy());
  expect([held.lost.aborted, (await get(other.get("job")))?.modifyIndex]).toEqual([false, held.token]);
});

describe("an idle waiter", () => {
  const HOUR = { ttlMs: 3_600_000 };

  test("a lock queue skips dead waiters within seconds without ending their sessions, and keeps live waiters in order", async () => {
    const { get, other, contender, enqueue, world, sessions } = await contended();
    const held = await get(other.lock("job"));
    const dead = contender();
    for (const _ of upTo(2)) await enqueue(dead.client, HOUR);
    const { call: first } = await enqueue(contender().client, HOUR);
    const { call: second } = await enqueue(contender().client);
    dead.kill();
    await get(held.release());
    const lock = await world.answer(first, 11_000);
    expect(sessions()).toHaveLength(4);
    await get(lock.release());
    await world.answer(second, 100);
  });

  test.each(["lock", "tryLock"] as const)(
    "a released lock is not handed to a dead waiter with a long TTL, so another client's `%s` soon acquires it",
    async (method) => {
      const stage = await contended();
      const dead = stage.contender();
      const { held } = await returning(stage, dead.client, HOUR);
      dead.kill();
      await stage.get(held.release());
      expect(await stage.get(stage.client.tryLock("job", { timeoutMs: 1_000 }))).toBeNull();
      expect(await stage.world.answer(new Waiting(stage.client[method]("job", HOUR)), 8_000)).not.toBeNull();
    },
  );

  test("a waiter that was skipped while disconnected rejoins the queue behind the holder", async () => {
    const { get, other, client, contender, enqueue, world, counted } = await contended();
    const held = await get(other.lock("job"));
    const slow = contender();
    const { call: passed } = await enqueue(slow.client, HOUR);
    const { call } = await enqueue(client);
    slow.kill();
    await get(held.release());
    const lock = await world.answer(call, 8_000);
    slow.link.send = counted;
    await world.run(5_000);
    expect(passed.isPending).toBe(true);
    await get(lock.release());
    await world.answer(passed, 100);
  });

  test("`tryLock` gives a queued waiter 3 s to take a free lock before overtaking it, even while other keys change", async () => {
    const { get, other, client, contender, enqueue, world, link, send, counted } = await contended();
    const held = await get(other.lock("job"));
    const slow = contender();
    const { call } = await enqueue(slow.client);
    slow.link.send = (request) => pause(1_000).then(() => counted(request));
    await get(held.release());
    link.send = async (request) => {
      await other.put("unrelated", "1");
      await other.delete("unrelated");
      return await send(request);
    };
    expect(await get(client.tryLock("job"))).toBeNull();
    await world.answer(call, 100);
  });

  test.each([4_000, 5_000, 6_000])(
    "a lock call with a timeout of %i ms skips a dead waiter",
    async (timeoutMs) => {
      const { get, other, client, contender, enqueue } = await contended();
      const held = await get(other.lock("job"));
      const dead = contender();
      await enqueue(dead.client, HOUR);
      dead.kill();
      await get(held.release());
      expect((await get(client.lock("job", { timeoutMs }))).token).toBeGreaterThan(held.token);
    },
  );

  test("a waiter keeps its place in the queue during a lock-delay", { tags: "long" }, async () => {
    const { get, contender, enqueue, world, sessions } = await contended();
    const dead = contender();
    await get(dead.client.lock("job"));
    const { call } = await enqueue(contender().client);
    await enqueue(contender().client);
    const [, ...waiting] = sessions();
    dead.kill();
    await world.answer(call, 40_000);
    expect(sessions()).toEqual(waiting);
  });
});

describe("a handoff", () => {
  test("passing a lock to the next waiter sets Consul's lock flags, and needs no request from that waiter", async () => {
    const stage = await contended();
    const { get, other, world, counts } = stage;
    const { held, call } = await returning(stage, stage.contender().client);
    const flags = async () => (await get(other.get("job")))?.exactFlags;
    expect(await flags()).toBe(3304740253564472344n);
    counts.requests = 0;
    void held.release();
    await world.answer(call);
    expect([counts.requests, await flags()]).toEqual([0, 3304740253564472344n]);
  });

  test("a waiter does not assume that it holds the lock when another write changes its key in the lock queue", async () => {
    const stage = await contended();
    const { get, other, client, world } = stage;
    const { held, call } = await returning(stage, client);
    for (const key of await get(other.keys(".raft-lite/locks/job/.queue/places/")))
      await get(other.put(key, JSON.stringify({ upcoming: [], known: [], handOvers: 1 })));
    await world.run(200);
    expect(call.isPending).toBe(true);
    await get(held.release());
    await world.answer(call, 100);
  });

  test("a client that rejoins the lock queue while the holder's release is in flight acquires the lock promptly", async () => {
    const { get, client, other, enqueue, world, intercept, send } = await contended();
    const first = await get(other.lock("job"));
    const { call: second } = await enqueue(client);
    await get(first.release());
    const held = await world.answer(second);
    intercept("/txn", (request) => pause(100).then(() => send(request)));
    void held.release();
    await world.run(20);
    await world.answer((await enqueue(other)).call, 150);
  });

  test("the log entry that releases a lock also sets the next holder's value, token and session", async () => {
    const stage = await contended();
    const { get, client, other, world, entries } = stage;
    const { held, call } = await returning(stage, client, { holder: "me" });
    const before = entries();
    await get(held.release());
    const { token, session } = await world.answer(call);
    const entry = await get(other.get("job"));
    expect([token, entries()]).toEqual([before + 1, before + 1]);
    expect([entry?.text(), entry?.session, entry?.createIndex]).toEqual(["me", session, token]);
  });

  test.each(["before", "after"])(
    "`check-session` rejects an old `lock.session` once its client has reacquired the lock (read %s the release)",
    async (when) => {
      const stage = await contended();
      const { get, client, other, world, enqueue } = stage;
      const { held, call } = await returning(stage, client);
      await get(held.release());
      const first = await world.answer(call);
      const early = when === "before" ? first.session : undefined;
      const { call: second } = await enqueue(other);
      await get(first.release());
      const { call: third } = await enqueue(client);
      await get((await world.answer(second)).release());
      await world.answer(third);
      const check = client.txn([{ verb: "check-session", key: "job", session: early ?? first.session }]);
      expect((await get(check)).ok).toBe(false);
    },
  );

  test("a lock handoff is undone if the waiter aborts at the same moment", async () => {
    const stage = await contended();
    const { get, client, contender, enqueue, world, link, send, remains } = stage;
    const stop = new AbortController();
    link.send = async (request) => {
      const reply = await send(request);
      if (!/places.*wait=/.test(request.url)) return reply;
      stop.abort("enough");
      return breakOff();
    };
    const { held, call } = await returning(stage, client, { signal: stop.signal });
    const { call: behind } = await enqueue(contender().client);
    await get(held.release());
    await get((await world.answer(behind, 200)).release());
    await world.run(300);
    expect([call.isRefused, await remains()]).toEqual([true, []]);
  });

  test("a lock is not handed over to a waiter that has just left the queue", async () => {
    const stage = await contended();
    const { get, client, other, contender, enqueue, world, intercept, send, remains } = stage;
    const stop = new AbortController();
    // Only a holder that has queued passes the lock to a waiter.
    const first = await get(other.lock("job"));
    const { call } = await enqueue(client);
    await get(first.release());
    const held = await world.answer(call);
    await enqueue(contender().client, { signal: stop.signal });
    const { call: behind } = await enqueue(contender().client);
    intercept("/txn", async (request) => {
      stop.abort();
      await pause(100);
      return await send(request);
    });
    await get(held.release());
    await get((await world.answer(behind, 200)).release());
    expect(await remains()).toEqual([]);
  });

  test("a lock under constant contention is sometimes free, so that Consul clients can acquire it", async () => {
    const { get, contender, other } = await contended();
    let hasSeenItFree = false;
    let turns = 0;
    const loop = async () => {
      const { client } = contender();
      while (!hasSeenItFree && turns < 60) {
        const lock = await client.lock("job");
        turns++;
        await pause(10);
        await lock.release();
      }
    };
    const watch = async () => {
      for await (const { entry } of other.watch("job")) if (entry === null && turns > 10) break;
      hasSeenItFree = true;
    };
    await get(Promise.all([watch(), ...upTo(4).map(loop)]));
    expect(turns).toBeLessThan(30);
  });
});

describe("a waiter leaves the queue", () => {
  test("a waiter leaves the queue on timeout or abort, and the other waiters keep their order", async () => {
    const { get, other, contender, enqueue, world, remains, client } = await contended();
    const held = await get(other.lock("job"));
    const stop = new AbortController();
    const leaves = { signal: stop.signal };
    const calls = [];
    for (const options of [leaves, {}, { timeoutMs: 300 }, {}, leaves])
      calls.push((await enqueue(contender().client, options)).call);
    stop.abort();
    await world.run(400);
    const last = (await enqueue(client)).call;
    let lock = held;
    for (const call of [calls[1]!, calls[3]!, last]) {
      await get(lock.release());
      lock = await world.answer(call, 100);
    }
    await get(lock.release());
    await world.run(300);
    expect([calls[2]!.error.code, await remains()]).toEqual(["lock-taken", []]);
  });

  test("`tryLock` removes a dead waiter from the queue, but does not overtake the live waiter behind it", async () => {
    const { get, other, contender, enqueue, world, client } = await contended();
    const held = await get(other.lock("job"));
    const dead = contender();
    await enqueue(dead.client);
    const { call } = await enqueue(contender().client);
    dead.kill();
    await get(held.release());
    expect(await get(client.tryLock("job"))).toBeNull();
    await world.answer(call, 100);
  });

  test("new callers can still join the queue after its last waiter has died", async () => {
    const { get, other, contender, enqueue, world, client, places } = await contended();
    const held = await get(other.lock("job"));
    const dead = contender();
    await enqueue(dead.client);
    dead.kill();
    await world.until(() => places() === 0);
    const { call } = await enqueue(client);
    await get(held.release());
    await world.answer(call, 100);
  });

  test.each(["abort", "lost answer"])(
    "a lock waiter is not queued twice if its request gets no response: %s",
    async (how) => {
      const { get, other, client, link, send, world, places, remains } = await contended();
      const held = await get(other.lock("job"));
      const stop = new AbortController();
      let copy: Request | undefined;
      link.send = async (request) => {
        const body = await request.clone().text();
        if (copy !== undefined || !isJoin(body)) return await send(request);
        copy = new Request(request.url, { method: "PUT", body });
        await send(request);
        if (how === "abort") stop.abort();
        return breakOff();
      };
      const call = new Waiting(client.lock("job", { signal: stop.signal }));
      await world.run(300);
      expect(places()).toBe(how === "abort" ? 0 : 1);
      await get(held.release());
      if (how !== "abort") await get((await world.answer(call, 100)).release());
      expect((await get(send(copy!))).status).toBe(409);
      expect(await remains()).toEqual([]);
    },
  );
});

describe("the queue's keys", () => {
  test("waiters rejoin the lock queue if its keys are deleted", async () => {
    const { get, other, contender, enqueue, world, remains, places } = await contended();
    const held = await get(other.lock("job"));
    const served: Promise<void>[] = [];
    for (const _ of upTo(3)) {
      served.push(
        contender()
          .client.lock("job")
          .then((lock) => lock.release()),
      );
      await world.run(30);
    }
    await enqueue(other, { timeoutMs: 100 });
    await get(other.deleteAll(".raft-lite/locks/job/"));
    await world.run(200);
    expect(places()).toBeGreaterThan(0);
    await get(held.release());
    await world.answer(new Waiting(Promise.all(served)), 500);
    await world.run(300);
    expect(await remains()).toEqual([]);
  });

  test("queue keys that were imported without their sessions do not count as waiters", async () => {
    const { get, other, client, contender, enqueue, world } = await contended();
    const held = await get(other.lock("job"));
    const { call } = await enqueue(contender().client);
    const exported = await get(other.list(""));
    await get(held.release());
    await get((await world.answer(call)).release());
    for (const { key, value, flags } of exported) await get(other.put(key, value, { flags }));
    const lock = await get(client.tryLock("job"));
    expect(lock).not.toBeNull();
    await get(lock!.release());
    await get((await get(client.lock("job"))).release());
  });

  test("a lock's queue keys do not collide with user keys, or with queues of similar or long names", async () => {
    const { get, other, client, enqueue, world } = await contended();
    const long = "é".repeat(247);
    const names = ["job", "job/", "job/.queue/places", "x".repeat(443), `${long}a`, `${long}b`];
    const turns = [];
    for (const name of names)
      turns.push({ held: await get(other.lock(name)), ...(await enqueue(client, {}, name)) });
    expect(await get(other.keys("job"))).toEqual(names.slice(0, 3).sort());
    for (const { held, call } of turns.reverse()) {
      expect(call.isPending).toBe(true);
      await get(held.release());
      await world.answer(call, 100);
    }
  });

  test.each([
    ["short", "app/job"],
    ["the longest", "x".repeat(495)],
  ])(
    "queueing for a lock needs only write access to its name, even with different tokens (%s name)",
    async (_, name) => {
      const tokens = ["a", "b", "c"].map((one) => one.repeat(25));
      const token = tokens.map((secret) => `app-${secret[0]} ${secret} write:${name}\n`).join("");
      const { get, nodes, world, remains, counted: fetch } = await contended(["A"], { token: () => token });
      let holders = 0;
      const loop = async (secret: string) => {
        const client = new Client({ nodes, token: secret, fetch });
        for (const _ of upTo(3)) {
          const lock = await client.lock(name, { timeoutMs: 5_000 });
          expect(++holders).toBe(1);
          await pause(20);
          holders--;
          await lock.release();
        }
      };
      await get(Promise.all(tokens.map(loop)));
      await world.run(300);
      expect(await remains()).toEqual([]);
    },
  );
});

test("a `lock` call that times out while queued behind calls of the same client fails with `lock-taken`", async () => {
  const { get, other, contender, counted } = await contended();
  await get(other.lock("job"));
  const { client, link } = contender();
  link.send = async (request) => {
    await pause(50);
    return await counted(request);
  };
  const codeOf = () => client.lock("job", { timeoutMs: 500 }).catch((error: ClientError) => error.code);
  expect(new Set(await get(Promise.all(upTo(12).map(codeOf))))).toEqual(new Set(["lock-taken"]));
});

test("an abandoned `lock` call, as in a cancelled Worker request, delays the client's later `lock` calls by only 5 s", async () => {
  const { world } = await contended();
  const order = new CallOrder();
  order.enter("job");
  const later = new Waiting(order.enter("job").untilFirst(new AbortController().signal));
  await world.run(4_900);
  expect(later.isPending).toBe(true);
  await world.answer(later, 200);
});
