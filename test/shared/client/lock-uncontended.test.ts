import { expect, test } from "vitest";
import { keysOfLock } from "../../../shared/client/lock/keys.ts";
import { breakOff, pause } from "./lock-support.ts";
import { contended } from "./queue-support.ts";

test("a repeated uncontended lock takes four requests, and has a new session", async () => {
  const { contender, get, counts, remains } = await contended();
  const { client } = contender();
  const first = await get(client.lock("job"));
  await get(first.release());
  counts.requests = 0;
  const second = await get(client.lock("job"));
  expect(second.session).not.toBe(first.session);
  await get(second.release());
  expect([counts.requests, await remains()]).toEqual([4, []]);
});

test.each(["with", "without"])(
  "a client that expects no waiters does not pass a slow one %s a tail key",
  async (tail) => {
    const { world, contender, get, enqueue, other, counted } = await contended();
    const [{ client }, slow] = [contender(), contender()];
    const held = await get(client.lock("job"));
    const { call: waiter } = await enqueue(slow.client);
    slow.link.send = (request) => pause(300).then(() => counted(request));
    if (tail === "without") await get(other.delete(keysOfLock("job").tail));
    await get(held.release());
    // With another `holder`, the call does not count as returning to a contended lock.
    const { call: later } = await enqueue(client, { holder: "later" });
    const next = await world.answer(waiter, 1000);
    expect(later.isPending).toBe(true);
    await get(next.release());
    await get((await world.answer(later, 1000)).release());
  },
);

test("an acquisition whose response is lost does not block a waiter that joins before the retry", async () => {
  const { contender, get, other, counted, places, world, remains } = await contended();
  const { client, link } = contender();
  const turn = async (one: typeof client): Promise<void> => (await one.lock("job")).release();
  await get(turn(client));
  let waiter: Promise<void> | undefined;
  link.send = async (request) => {
    const reply = await counted(request);
    if (waiter !== undefined || !request.url.includes("/txn")) return reply;
    waiter = turn(other);
    while (places() === 0) await pause(5);
    return breakOff();
  };
  const startedAt = world.now;
  await get(turn(client).then(() => waiter));
  expect(world.now - startedAt).toBeLessThan(1500);
  await world.run(500);
  expect(await remains()).toEqual([]);
});

test("a client that expects no waiters reads the queue if a transaction cannot list it", async () => {
  const { client, get, intercept } = await contended();
  await get((await get(client.lock("job"))).release());
  const headers = { "raft-code": "transaction-too-large", "raft-outcome": "none" };
  intercept("/txn", async () => new Response("", { status: 413, headers }));
  const lock = await get(client.lock("job"));
  expect(lock.lost.aborted).toBe(false);
  await get(lock.release());
});
