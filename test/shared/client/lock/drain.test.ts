import { once } from "node:events";
import { describe, expect, test } from "vitest";
import type { LockOptions } from "../../../../shared/client/lock/lock.ts";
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
