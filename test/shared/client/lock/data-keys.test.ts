import { expect, test, vi } from "vitest";
import { CONSUL_LOCK_FLAGS } from "../../../../shared/client/calls/flags.ts";
import type { Client } from "../../../../shared/client/client.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { breakOff, twoClients, withoutAcquire } from "./support.ts";

const NOT_A_LOCK = { code: "not-a-lock", outcome: "none", status: 409 };
const CALLS: [string, (client: Client) => Promise<unknown>][] = [
  ["lock", (client) => client.lock("orders/1")],
  ["tryLock", (client) => client.tryLock("orders/1")],
  ["elect", (client) => client.elect("orders/1", () => expect.unreachable())],
];

test.for(CALLS.flatMap(([name, call]) => [true, false].map((isShort) => ({ name, call, isShort }))))(
  "`$name` refuses a key that holds data, and leaves nothing behind (one request: $isShort)",
  async ({ call, isShort }) => {
    const { client, other, get, sessions, link, send } = await twoClients();
    if (!isShort) link.send = async (request) => send(await withoutAcquire(request));
    await get(other.put("orders/1", ""));
    const before = await get(other.list(""));
    await expect(get(call(client))).rejects.toMatchObject(NOT_A_LOCK);
    expect([await get(other.list("")), sessions()]).toEqual([before, []]);
  },
);

test("a key that a lock has left behind is not data", async () => {
  const { client, other, get } = await twoClients();
  await get(other.put("imported", "holder", { flags: CONSUL_LOCK_FLAGS }));
  const { session } = await get(other.lock("session"));
  const row = { key: "released", value: "holder", session };
  await get(
    other.txn([
      { verb: "lock", ...row },
      { verb: "unlock", ...row },
    ]),
  );
  for (const name of ["imported", "released"]) expect(await get(client.tryLock(name))).not.toBeNull();
});

test("a key that becomes data between the read and the acquisition is kept", async () => {
  const { client, other, get, link, send } = await twoClients();
  await get(other.put("job", "holder", { flags: CONSUL_LOCK_FLAGS }));
  link.send = async (request) => {
    if ((await request.clone().text()).includes("check-index")) await other.put("job", "data");
    return await send(request);
  };
  await expect(get(client.lock("job"))).rejects.toMatchObject(NOT_A_LOCK);
  expect((await get(other.get("job")))?.text()).toBe("data");
});

test("`tryLock` acquires a name whose data is deleted between the failed check and the read", async () => {
  const { client, other, get, link, send } = await twoClients();
  await get(other.put("job", "data"));
  link.send = async (request) => {
    const reply = await send(await withoutAcquire(request));
    if (reply.status === 409) await other.delete("job");
    return reply;
  };
  expect(await get(client.tryLock("job"))).not.toBeNull();
});

test("a waiter is refused if data takes the holder's place", async () => {
  const { client, other, get, world } = await twoClients();
  const held = await get(other.lock("job"));
  const waiter = new Waiting(client.lock("job"));
  await world.run(100);
  await get(client.batch([{ delete: "job" }, { put: "job", value: "data" }]));
  await get(held.release());
  await expect(world.answer(waiter)).rejects.toMatchObject(NOT_A_LOCK);
  expect((await get(other.get("job")))?.text()).toBe("data");
});

test("a lock can be taken again after its holder has crashed", async () => {
  const { client, other, get, link } = await twoClients();
  const { token } = await get(client.lock("job", { ttlMs: 2_000, lockDelayMs: 500 }));
  link.send = breakOff;
  expect((await get(other.lock("job"))).token).toBeGreaterThan(token);
});

test("a first request that a proxy duplicates acquires the lock", async () => {
  const { client, get, send, intercept } = await twoClients();
  intercept("/session/create", async (request) => {
    await send(request.clone());
    return await send(request);
  });
  expect(await get(client.tryLock("job"))).not.toBeNull();
});

test("a client refuses its own put to a name for as long as it holds it", async () => {
  const { client, other, get, world } = await twoClients();
  const lock = await get(client.lock("job", { holder: "me" }));
  const change = vi.fn(() => "data");
  for (const put of [
    () => client.put("job", "data"),
    () => client.batch([{ put: "job", value: "data" }]),
    () => client.txn([{ verb: "set", key: "job", value: "data" }]),
    () => client.txn([{ verb: "cas", key: "job", value: "data", index: lock.token }]),
    () => client.update("job", change),
    () => client.register("job", "data"),
    () => client.command("SET job=data"),
  ])
    await expect(put()).rejects.toMatchObject({ code: "bad-key", outcome: "none" });
  expect((await get(client.get("job")))?.text()).toBe("me");
  await get(lock.release());
  expect((await get(client.put("job", "data"))).ok).toBe(true);

  const { lost } = await get(client.lock("lost"));
  await get(other.delete("lost"));
  await world.until(() => lost.aborted);
  expect((await get(client.put("lost", "data"))).ok).toBe(true);
});
