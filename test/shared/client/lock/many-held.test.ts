import { describe, expect, test } from "vitest";
import { contended } from "./queue-support.ts";
import { pause } from "./support.ts";

/** Starts a client that holds `count` locks. The first 128 use up its watches. */
async function holding(count: number, ids = ["A"], ttlMs = 90_000) {
  const cluster = await contended(ids);
  const { client, link } = cluster.contender();
  const locks = await cluster.get(
    Promise.all(Array.from({ length: count }, (_, at) => client.lock(`held/${at}`, { ttlMs }))),
  );
  await cluster.world.run(100);
  return { ...cluster, client, link, locks };
}

test("a release aborts no request, because that would close a connection", async () => {
  const { world, get, client, link, counted } = await holding(0, ["A", "B", "C"]);
  const aborted: boolean[] = [];
  link.send = (request) =>
    counted(request).finally(() => request.url.includes("wait=") && aborted.push(request.signal.aborted));
  for (let turn = 0; turn < 3; turn++) {
    const lock = await get(client.lock("job"));
    await world.run(100);
    await get(lock.release());
  }
  await world.run(10_000);
  expect(aborted).toEqual([false, false, false]);
});

describe("beyond a client's watches", { tags: "long" }, () => {
  test("locks and registrations survive a failover with a bounded number of requests", async () => {
    const { world, get, client, link, counted, locks, crash, sessions } = await holding(
      300,
      ["A", "B", "C"],
      10_000,
    );
    await get(Promise.all(locks.map(({ name }) => client.register(`${name}/me`, ""))));
    let [inFlight, peak] = [0, 0];
    link.send = async (request) => {
      peak = Math.max(peak, ++inFlight);
      return await pause(100)
        .then(() => counted(request))
        .finally(() => inFlight--);
    };
    await world.run(3_000);
    crash(world.leader);
    await world.run(8_000);
    expect([locks.filter(({ lost }) => lost.aborted), sessions().length]).toEqual([[], 600]);
    expect(peak).toBeLessThan(128 + 256 + 10);
  });

  test.for([2_000, 10_000])(
    "the renewal of a lock of %i ms passes those of longer locks, and the program's writes",
    { tags: "extended" },
    async (ttlMs) => {
      const { world, get, client, link, counted } = await holding(ttlMs === 2_000 ? 300 : 1_100);
      await world.run(27_000);
      const { session, lost } = await get(client.lock("short", { ttlMs }));
      link.send = (request) => pause(request.url.includes(session) ? 0 : 2_400).then(() => counted(request));
      for (let count = 0; count < 200; count++) client.put("other", "").catch(() => undefined);
      await world.run(11_000);
      expect(lost.aborted).toBe(false);
    },
  );

  test.for([2_000, 10_000])(
    "a deletion or a destroyed session is noticed within %i ms, although a check hangs",
    async (ttlMs) => {
      const { world, get, client, other, link, counted, nodes } = await holding(128);
      const locks = await get(
        Promise.all(["kept", "deleted", "destroyed"].map((name) => client.lock(name, { ttlMs }))),
      );
      let checks = 0;
      link.send = (request) =>
        request.url.includes("/txn") && checks++ === 0 ? new Promise(() => undefined) : counted(request);
      await get(other.delete("deleted"));
      await get(
        counted(new Request(`${nodes[0]}/v1/session/destroy/${locks[2]!.session}`, { method: "PUT" })),
      );
      await world.run(ttlMs - 50);
      expect(locks.map(({ lost }) => lost.aborted)).toEqual([false, true, true]);
      expect(checks).toBeGreaterThan(1);
    },
  );

  test("a key that may no longer be read ends only its own lock", async () => {
    const { world, get, client, link, counted } = await holding(128);
    const locks = await get(Promise.all(["a", "secret", "c"].map((name) => client.lock(name))));
    link.send = async (request) =>
      (await request.clone().text()).includes("secret")
        ? Response.json({ code: "forbidden" }, { status: 403, headers: { "raft-code": "forbidden" } })
        : await counted(request);
    await world.run(5_000);
    expect(locks.map(({ lost }) => lost.reason?.cause.code)).toEqual([undefined, "forbidden", undefined]);
  });

  test("a registration restores its key, takes a new value, and yields to a successor", async () => {
    const { world, get, client, other } = await holding(128);
    const me = await get(client.register("me", "1"));
    await get(other.delete("me"));
    await world.run(3_400);
    const restored = (await get(other.get("me")))!;
    expect(restored.text()).toBe("1");
    await get(me.set("2"));
    await get(other.delete("me"));
    // A late copy of the first write.
    await get(other.txn([{ verb: "lock", key: "me", value: "1", session: restored.session! }]));
    await world.run(3_400);
    expect((await get(other.get("me")))?.text()).toBe("2");
    await get(other.register("me", "3"));
    await world.run(3_400);
    expect(me.ended.reason).toMatchObject({ code: "replaced" });
  });

  test("after all releases nothing is polled, and a new lock is watched again", async () => {
    const { world, get, client, other, locks, counts } = await holding(140);
    await get(Promise.all(locks.map((lock) => lock.release())));
    counts.requests = 0;
    await world.run(60_000);
    expect(counts.requests).toBe(0);
    const lock = await get(client.lock("job"));
    await get(other.delete("job"));
    await world.until(() => lock.lost.aborted, 100);
  });
});
