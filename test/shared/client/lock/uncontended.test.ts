import { describe, expect, test } from "vitest";
import { Client } from "../../../../shared/client/client.ts";
import { DESTROY_SESSION_JSON, SESSION_DESTROYED_HEADER } from "../../../../shared/protocol/lock-requests.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { contended } from "./queue-support.ts";
import { breakOff, twoClients, withoutAcquire } from "./support.ts";
import { UUID_V4 } from "./uncontended-history.ts";

const LONG = { tags: "long" };

/** Records the first request of the next lock call, and sends it through `instead`. `copy` delivers it again. */
async function withFirstRequest(ids?: string[]) {
  const two = await twoClients(ids);
  two.wall.aheadMs = two.world.leader.node.lastEntryTime - two.world.now;
  let [url, body] = ["", ""];
  const copy = () => two.send(new Request(url, { method: "PUT", body }));
  function onFirst(instead: (request: Request) => Promise<Response>): void {
    two.intercept("/session/create", async (request) => {
      [url, body] = [request.url, await request.clone().text()];
      return await instead(request);
    });
  }
  return {
    ...two,
    onFirst,
    copy,
    named: (): string => JSON.parse(body).Acquire.Session,
    until: (): number => JSON.parse(body).Acquire.Until,
  };
}

test.each(["lock", "tryLock"] as const)(
  "`%s` and its release each take one request and one commit",
  async (method) => {
    const { world, contender, get, counts, remains } = await contended(["A", "B", "C"]);
    const { client } = contender();
    await get(client.get("k"));
    const costs = () => [
      counts.requests,
      world.leader.counted.filter(({ step }) => step === "committed").length,
    ];
    const [requests, commits] = costs() as [number, number];
    const lock = (await get(client[method]("job", { holder: "me" })))!;
    expect(costs()).toEqual([requests + 1, commits + 1]);
    expect(lock.session).toMatch(UUID_V4);
    expect(world.leader.store.get("job")).toMatchObject({
      session: lock.session,
      modifyRevision: lock.token,
    });
    await get(lock.release());
    expect(costs()).toEqual([requests + 2, commits + 2]);
    expect(await remains()).toEqual([]);
  },
);

test("a follower only creates the session, and only releases the lock", async () => {
  const { world, nodes, send, get, asked, sessions } = await twoClients(["A", "B", "C"]);
  const follower = nodes[world.machines.findIndex((machine) => machine !== world.leader)]!;
  await get((await get(new Client({ nodes: [follower], fetch: send }).lock("job"))).release());
  const paths = asked.map((line) => /v1\/(session\/\w+|\w+)/.exec(line)![1]);
  expect(paths).toEqual(["session/create", "kv", "txn", "txn", "session/destroy"]);
  expect(sessions()).toEqual([]);
});

test("a free lock is not taken past a waiter, even if the queue has no tail", LONG, async () => {
  const { world, contender, enqueue, other, get } = await contended();
  const lock = await get(contender().client.lock("job"));
  const [first, last, leaves] = [contender(), contender(), new AbortController()];
  await enqueue(first.client);
  const { call } = await enqueue(last.client, { signal: leaves.signal });
  leaves.abort();
  await world.until(() => !call.isPending);
  first.kill();
  await get(lock.release());
  expect(await get(other.tryLock("job", { timeoutMs: 1_000 }))).toBeNull();
});

describe("a delayed copy of the first request", () => {
  test("never brings back a released session, even after all nodes have restarted", LONG, async () => {
    const { client, other, get, send, sessions, world, onFirst, copy, named } = await withFirstRequest([
      "A",
      "B",
      "C",
    ]);
    onFirst(send);
    await get((await get(client.lock("job"))).release());
    for (const waitMs of [0, 2_000, 5_000, 20_000]) {
      if (waitMs === 2_000) for (const machine of world.machines) machine.crash();
      if (waitMs === 2_000) for (const machine of world.machines) await machine.start();
      await world.run(waitMs);
      expect((await get(copy())).status).toBeLessThan(500);
      expect(sessions()).not.toContain(named());
      expect(await get(other.get("job"))).toBeNull();
    }
  });

  test("takes no lock after its caller has given up", async () => {
    const { client, other, get, sessions, world, onFirst, copy } = await withFirstRequest();
    const stop = new AbortController();
    onFirst(({ signal }) => {
      stop.abort("enough");
      return new Promise((_, reject) => signal.addEventListener("abort", reject));
    });
    await expect(get(client.lock("job", { signal: stop.signal }))).rejects.toBe("enough");
    await world.run(100);
    await get(copy());
    expect(sessions()).toEqual([]);
    expect(await get(other.tryLock("job"))).not.toBeNull();
  });

  test("takes no lock in a restored cluster, where locks soon take one request again", LONG, async () => {
    const { client, other, get, asked, sessions, world, send, onFirst, copy, named } =
      await withFirstRequest();
    const backup = partsOf(await begin(world, world.leader));
    onFirst(send);
    await get((await get(client.lock("job"))).release());
    await restored(world, backup, { id: "A" });
    await get(copy());
    expect(sessions()).not.toContain(named());
    expect(await get(other.get("job"))).toBeNull();
    await get((await get(client.lock("job"))).release());
    asked.length = 0;
    await get((await get(client.lock("job"))).release());
    expect(asked).toHaveLength(2);
  });
});

describe("if the response to the first request is lost", () => {
  test("the retry gets the same lock", async () => {
    const { client, get, send, sessions, onFirst, named } = await withFirstRequest();
    onFirst((request) => send(request).then(breakOff));
    const lock = await get(client.tryLock("job"));
    expect([lock?.token, sessions()]).toEqual([(await get(client.get("job")))!.createIndex, [named()]]);
  });

  test("the retry gets the lock although a waiter has queued since", LONG, async () => {
    const { client, other, get, send, world, onFirst, named } = await withFirstRequest();
    onFirst(async (request) => {
      await send(request);
      new Waiting(other.lock("job"));
      return await new Promise((resolve) => setTimeout(resolve, 200)).then(breakOff);
    });
    expect((await get(client.tryLock("job")))?.session).toBe(named());
    expect(world.leader.store.sessions.size).toBe(2);
  });

  test("and an old node answers the retry, the first session is freed without a lock-delay", async () => {
    const { client, get, send, link, sessions, onFirst, named } = await withFirstRequest();
    onFirst((request) => {
      link.send = async (next) => send(await withoutAcquire(next));
      return send(request).then(breakOff);
    });
    const lock = await get(client.tryLock("job"));
    expect(lock?.session).not.toBe(named());
    expect(sessions()).toEqual([lock?.session]);
  });

  test("and so are all later responses, the failed call still frees the lock", LONG, async () => {
    const { client, other, get, send, link, world, sessions } = await withFirstRequest();
    link.send = (request) => send(request).then(breakOff);
    await expect(get(client.tryLock("job", { timeoutMs: 500 }))).rejects.toMatchObject({ code: "timeout" });
    await world.run(6_500);
    expect(sessions()).toEqual([]);
    expect(await get(other.tryLock("job"))).not.toBeNull();
  });

  test.for([2_000, 12_000])("`elect` leads soon after an outage of %i ms", LONG, async (outageMs) => {
    const { client, get, send, link, world, onFirst, sessions } = await withFirstRequest();
    const backAt = world.now + outageMs;
    onFirst((request) => {
      link.send = (next) => (world.now < backAt ? breakOff() : send(next));
      return send(request).then(breakOff);
    });
    expect(await get(client.elect("job", () => world.now))).toBeLessThan(backAt + 1_500);
    expect(sessions()).toEqual([]);
  });
});

test("a client whose clock is a minute behind learns the cluster's time from its first lock", async () => {
  const { client, other, get, wall, world, asked } = await twoClients();
  await get(other.put("k", "v"));
  wall.aheadMs = world.leader.node.lastEntryTime - world.now - 60_000;
  await get((await get(client.lock("job"))).release());
  asked.length = 0;
  await get((await get(client.lock("job"))).release());
  expect(asked).toHaveLength(2);
});

test("a client whose clock is far ahead dates only its first request by it", async () => {
  const { client, get, send, world, wall, onFirst, until } = await withFirstRequest();
  wall.aheadMs += 86_400_000;
  await get((await get(client.lock("job"))).release());
  onFirst(send);
  await get((await get(client.lock("job"))).release());
  expect(until() - world.leader.node.lastEntryTime).toBeLessThan(11_000);
});

test("a name that a proxy might change is read once before it gets the short path", async () => {
  const { client, get, asked } = await twoClients();
  await get((await get(client.lock("/job"))).release());
  expect(asked.filter((line) => line.includes(" GET "))).toHaveLength(1);
  asked.length = 0;
  await get((await get(client.lock("/job"))).release());
  expect(asked).toHaveLength(2);
});

test("a release after the lock's key was deleted starts no lock-delay", async () => {
  const { client, other, get } = await twoClients();
  const lock = await get(client.lock("job"));
  await get(other.delete("job"));
  await get(lock.release());
  expect(await get(other.tryLock("job"))).not.toBeNull();
});

test("a transaction that names no session ignores the request to destroy one", async () => {
  const { nodes, send, get } = await twoClients();
  const body = JSON.stringify([{ KV: { Verb: "set", Key: "k", Value: "" } }]);
  const headers = { "content-type": DESTROY_SESSION_JSON };
  const reply = await get(send(new Request(`${nodes[0]}/v1/txn`, { method: "PUT", headers, body })));
  expect([reply.status, reply.headers.has(SESSION_DESTROYED_HEADER)]).toEqual([200, false]);
});

test("a short lock whose first request was slow is renewed at once, and aborts no request", async () => {
  const { client, get, link, send } = await withFirstRequest();
  const renewals: Request[] = [];
  link.send = async (request) => {
    if (request.url.includes("/session/create")) await new Promise((resolve) => setTimeout(resolve, 400));
    if (request.url.includes("/session/renew")) renewals.push(request);
    return await send(request);
  };
  const lock = await get(client.lock("job", { ttlMs: 2000 }));
  await get(new Promise((resolve) => setTimeout(resolve, 50)));
  expect(renewals.map(({ signal }) => signal.aborted)).toEqual([false]);
  await get(lock.release());
});
