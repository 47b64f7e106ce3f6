import { once } from "node:events";
import { describe, expect, test, vi } from "vitest";
import type { LockOptions } from "../../../../shared/client/lock/lock.ts";
import type { Send } from "../../../../shared/client/transport/exchange.ts";
import { contended } from "./queue-support.ts";
import { breakOff, pause, twoClients } from "./support.ts";

/** Elects a leader whose callback works for `jobMs` after `lost`, and queues a second replica behind it. */
async function leading(jobMs: number, terms: LockOptions) {
  const cluster = await twoClients();
  const { client, other, world, link, send } = cluster;
  const shutdown = new AbortController();
  const seen = { leads: false, isRecorded: false, endedAt: Number.NaN, renewedAt: 0 };
  link.send = (request) => {
    if (request.url.includes("/renew/")) seen.renewedAt = world.now;
    return send(request);
  };
  const first = client
    .elect(
      "boss",
      async ({ lost, name, session }) => {
        seen.leads = true;
        await once(lost, "abort");
        await pause(jobMs);
        seen.isRecorded = (await client.txn([{ verb: "check-session", key: name, session }])).ok;
        seen.endedAt = world.now;
      },
      { ...terms, signal: shutdown.signal },
    )
    .catch(() => undefined);
  await world.until(() => seen.leads);
  const successorAt = other.elect("boss", () => world.now, terms);
  await world.run(1000);
  return { ...cluster, shutdown, seen, first, successorAt };
}

describe("after the signal of `elect` is aborted", { tags: "long" }, () => {
  test.for([
    [15_000, { ttlMs: 2000 }],
    [40_000, {}],
  ] as const)(
    "a last job of %i ms keeps the lock, and the next replica leads at once",
    async ([jobMs, terms]) => {
      const { shutdown, get, world, seen, successorAt } = await leading(jobMs, terms);
      shutdown.abort();
      const gapMs = (await get(successorAt)) - seen.endedAt;
      expect([seen.isRecorded, gapMs >= 0 && gapMs < 100]).toEqual([true, true]);
      await world.run(5000);
      expect(seen.renewedAt).toBeLessThanOrEqual(seen.endedAt);
    },
  );

  test("the renewals end after 60 s", async () => {
    const { shutdown, get, world, seen, successorAt } = await leading(600_000, {
      ttlMs: 2000,
      lockDelayMs: 0,
    });
    const abortedAt = world.now;
    shutdown.abort();
    await world.run(55_000);
    expect((await get(successorAt)) - abortedAt).toBeCloseTo(62_500, -4);
    expect(seen.renewedAt - abortedAt).toBeLessThanOrEqual(60_000);
  });

  test("the renewals resume after an outage that the session survives", async () => {
    const { shutdown, get, world, seen, successorAt, link, send } = await leading(30_000, {});
    shutdown.abort();
    link.send = breakOff;
    await world.run(12_000);
    link.send = send;
    expect(await get(successorAt)).toBeGreaterThanOrEqual(seen.endedAt);
    expect(seen.isRecorded).toBe(true);
  });

  test("the renewals of several locks pause together while the node is frozen", async () => {
    const { client, world, link, get } = await twoClients();
    const shutdown = new AbortController();
    for (const ttlMs of [2000, 7000, 10_000, 90_000])
      await get(
        new Promise<void>((onLead) => {
          const lead = () => new Promise(() => onLead());
          void client.elect(`boss${ttlMs}`, lead, { ttlMs, signal: shutdown.signal });
        }),
      );
    await world.run(29_000);
    const idle = { since: world.now, at: [world.now] };
    let inFlight = 0;
    link.send = async ({ signal }) => {
      if (inFlight++ === 0 && world.now - idle.since >= 50) idle.at.push(world.now);
      await once(signal, "abort");
      if (--inFlight === 0) idle.since = world.now;
      return breakOff();
    };
    shutdown.abort();
    await world.run(50_000);
    const busyMs = idle.at.map((at, place) => (idle.at[place + 1] ?? world.now) - at);
    expect(Math.max(...busyMs)).toBeLessThan(6200);
  });

  test("a program whose timers and requests are slowed by its last job keeps the lock", async () => {
    const { shutdown, get, world, seen, successorAt, link, send } = await leading(50_000, { lockDelayMs: 0 });
    shutdown.abort();
    link.send = breakOff;
    const onTime = setTimeout;
    vi.stubGlobal("setTimeout", (run: () => void, ms: number) => onTime(run, ms + 1000));
    await world.run(9000);
    link.send = async (request) => {
      await new Promise((resolve) => onTime(resolve, 2500));
      request.signal.throwIfAborted();
      return await send(request);
    };
    expect(await get(successorAt)).toBeGreaterThanOrEqual(seen.endedAt);
  });

  test.for(["crashes", "freezes"])("a lock of 2 s is kept if the cluster's leader %s", async (fault) => {
    const { world, nodes, contender, counted, crash, other, get } = await contended(["A", "B", "C"]);
    const { client, link } = contender();
    const terms = { ttlMs: 2000, lockDelayMs: 0 };
    const shutdown = new AbortController();
    let endedAt = Number.NaN;
    async function lead(): Promise<void> {
      await pause(1000 + 3000 * Math.random());
      shutdown.abort();
      await pause(15_000);
      endedAt = world.now;
    }
    client.elect("boss", lead, { ...terms, signal: shutdown.signal }).catch(() => undefined);
    await world.until(() => shutdown.signal.aborted);
    const successorAt = other.elect("boss", () => world.now, terms);
    await world.run(3000 * Math.random());
    const url = nodes[world.machines.indexOf(world.leader)]!;
    const hang: Send = ({ signal }) => once(signal, "abort").then(breakOff);
    if (fault === "freezes") link.send = (request) => (request.url.startsWith(url) ? hang : counted)(request);
    crash(world.leader);
    expect(await get(successorAt)).toBeGreaterThanOrEqual(endedAt);
  });

  test("a lock that was lost before is not renewed", async () => {
    const { shutdown, get, other, world, seen } = await leading(30_000, { ttlMs: 2000 });
    await get(other.delete("boss"));
    await world.run(500);
    const abortedAt = world.now;
    shutdown.abort();
    await world.run(5000);
    expect(seen.renewedAt).toBeLessThan(abortedAt);
  });
});
