import { exports } from "cloudflare:workers";
import { expect, it } from "vitest";
import { createClient } from "../../shared/client/client.ts";
import { ask, leaderOf, ORIGIN } from "./support/cluster.ts";

it("`client.lock` works inside a Cloudflare Worker", async () => {
  await leaderOf();
  const worker = (exports as unknown as { default: Fetcher }).default;
  const client = createClient({ nodes: [ORIGIN], fetch: (request) => worker.fetch(request) });
  const first = await client.lock("job");
  const waiting = client.lock("job");
  expect(await client.tryLock("job")).toBeNull();
  await first.release();
  const second = await waiting;
  expect(second.token).toBeGreaterThan(first.token);
  expect([first.lost.aborted, second.lost.aborted]).toEqual([true, false]);
  await second.release();
  expect(await client.keys("")).toEqual([]);
  expect((await ask(`/v1/session/info/${second.session}`)).json()).toEqual([]);
});

it("lock contenders inside a Cloudflare Worker get the lock in order", async () => {
  await leaderOf();
  const worker = (exports as unknown as { default: Fetcher }).default;
  const client = createClient({ nodes: [ORIGIN], fetch: (request) => worker.fetch(request) });
  const first = await client.lock("turns");
  const order: string[] = [];
  const loops = ["a", "b", "c"].map(async (holder) => {
    for (let round = 0; round < 3; round++) {
      const lock = await client.lock("turns", { holder });
      order.push(holder);
      await lock.release();
    }
  });
  while ((await client.keys(".raft-lite/locks/turns/.queue/places/")).length < 3);
  await first.release();
  await Promise.all(loops);
  expect(order.join("")).toBe("abcabcabc");
  expect([await client.keys(""), (await ask("/v1/session/list")).json()]).toEqual([[], []]);
});
