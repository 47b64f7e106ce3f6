import { expect, test } from "vitest";
import { DEFERRABLE_JSON } from "../../../../shared/protocol/deferrable.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { contended, isJoin } from "./queue-support.ts";
import { pause } from "./support.ts";

/** Starts a holder with `waiters` behind it. `joins` tells for each join of the holder's client whether it was deferrable. */
async function holderBefore(waiters: number) {
  const cluster = await contended(["A", "B", "C"]);
  const { contender, counted, enqueue, get } = cluster;
  const { client, link } = contender();
  // Only a holder that has queued learns how many wait behind it.
  const before = await get(contender().client.lock("job"));
  const { call } = await enqueue(client);
  await get(before.release());
  const lock = await cluster.world.answer(call);
  for (let count = 0; count < waiters; count++) await enqueue(contender().client);
  const joins: boolean[] = [];
  link.send = async (request) => {
    if (request.url.includes("/session/create")) await pause(100);
    const body = await request.clone().text();
    if (isJoin(body) && body.includes("/tail"))
      joins.push(request.headers.get("content-type") === DEFERRABLE_JSON);
    return await counted(request);
  };
  return { ...cluster, client, lock, joins };
}

test.each([
  { waiters: 3, isDeferrable: false },
  { waiters: 4, isDeferrable: true },
])(
  "a holder that returns behind $waiters waiters gets its place without another release (deferrable: $isDeferrable)",
  { tags: "long" },
  async ({ waiters, isDeferrable }) => {
    const { client, lock, joins, get, enqueue, places } = await holderBefore(waiters);
    await get(lock.release());
    await enqueue(client);
    expect(joins).toEqual([isDeferrable]);
    expect(places()).toBe(waiters + 1);
  },
);

test("neither a first join is deferred, nor one that has waited for another call of its client", {
  tags: "long",
}, async () => {
  const { world, client, lock, joins, get } = await holderBefore(4);
  new Waiting(client.lock("job"));
  await get(lock.release());
  new Waiting(client.lock("job"));
  await world.until(() => joins.length === 2);
  expect(joins).toEqual([false, false]);
});

test.each(["an empty queue", "waiters that have left"])(
  "the next waiter gets the lock at once although the early listing shows %s",
  { tags: "long" },
  async (shown) => {
    const { world, contender, counted, enqueue, get } = await contended(["A", "B", "C"]);
    let oldList: Response | undefined;
    let staleLists = 0;
    const lagging = () => {
      const { client, link } = contender();
      link.send = async (request) => {
        if (!/places.*recurse/.test(request.url)) return await counted(request);
        if (!request.url.includes("stale")) {
          const reply = await counted(request);
          oldList ??= reply.clone();
          return reply;
        }
        staleLists++;
        if (shown !== "an empty queue") return oldList!.clone();
        return new Response(null, { status: 404, headers: { "x-consul-index": "1" } });
      };
      return client;
    };
    const first = lagging();
    let lock = await get(first.lock("job"));
    const calls = [];
    for (let count = 0; count < 4; count++) calls.push((await enqueue(lagging())).call);
    await get(lock.release());
    // A returning holder watches its own place, so only a write to that place wakes it.
    calls.push(new Waiting(first.lock("job")));
    await world.run(100);
    for (const call of calls) {
      const { token } = lock;
      lock = await world.answer(call, 100);
      expect(lock.token).toBeGreaterThan(token);
      await get(lock.release());
    }
    expect(staleLists).toBe(1);
  },
);
