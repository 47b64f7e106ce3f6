import { expect, test, vi } from "vitest";
import type { Command } from "../../../../shared/replica/state-machine/command.ts";
import { DELETION } from "../../../../shared/storage/deletion.ts";
import { REQUEST, renew, send } from "../../../support/virtual/locks.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster } from "../../../support/virtual/world.ts";
import { acquire, create, destroy, ONE, sessionId, step, transaction } from "../../store/locks/commands.ts";

/** A session with this TTL expires 3 s after its last renewal. */
const SHORT = { ttlMs: 2000 };

test("a lock stays held while its session is renewed through any node, and is released everywhere when renewals stop", {
  tags: "long",
}, async () => {
  const world = await cluster();
  await send(world, create(ONE, SHORT), world.followers[0]);
  expect(await send(world, acquire("k", ONE))).toMatchObject({ token: world.leader.raft.lastIndex });
  for (const machine of world.machines) {
    expect(await world.answer(renew(machine, ONE), 20)).toBe(true);
    await world.run(2900);
  }
  for (const { store } of world.machines) expect(store.get("k")?.session).toBe(ONE);
  await world.run(500);
  for (const machine of world.machines) {
    expect(machine.store.get("k")).not.toHaveProperty("session");
    expect(await world.answer(renew(machine, ONE))).toBe(false);
  }
});

test("a leader that was deposed while paused does not renew a session that its successor has expired", async () => {
  const world = await cluster();
  await send(world, create(ONE, SHORT));
  const old = world.leader;
  world.isolate(old);
  old.pause();
  // Freeze the old leader's clock too, so that it cannot detect the pause.
  old.workedMs -= 8000;
  await world.run(8000);
  expect(world.leader.store.sessions.size).toBe(0);
  const renewal = renew(old, ONE);
  await old.resume();
  await world.run(50);
  expect([old.leads, renewal.isPending]).toEqual([true, true]);
  world.heal();
  expect(await world.answer(renewal)).toBe(false);
});

test("a session renewal fails if the log already has an entry that expires the session, even an uncommitted entry", async () => {
  const world = await cluster();
  await send(world, create(ONE, SHORT));
  const { leader } = world;
  const { lastIndex } = leader.raft;
  await world.run(2900);
  for (const { storage } of world.followers) {
    const sync = storage.sync.bind(storage);
    vi.spyOn(storage, "sync").mockImplementation(() =>
      new Promise<void>((done) => world.scheduler.after(100, done)).then(sync),
    );
  }
  await world.until(() => leader.raft.lastIndex > lastIndex);
  expect(leader.store.sessions.has(ONE)).toBe(true);
  expect(await world.answer(renew(leader, ONE))).toBe(false);
});

test("a renewal at any node passes a write that cannot commit, and fails after a destroy behind that write is acknowledged", async () => {
  const world = await cluster();
  await send(world, create(ONE, SHORT));
  await world.run(100);
  world.fate = ({ body }) => (body.length > 2_000 ? "lost" : "arrives");
  const write = world.leader.execute(`SET large=${"x".repeat(3_000)}`);
  await world.run(10);
  const { schema, bytes } = destroy(ONE);
  const destroyed = new Waiting(world.leader.node.execute(schema, bytes, REQUEST));
  for (const machine of world.machines) expect(await world.answer(renew(machine, ONE), 200)).toBe(true);
  expect([write.isPending, destroyed.isPending]).toEqual([true, true]);
  world.heal();
  await world.answer(destroyed);
  for (const renewal of world.machines.map((machine) => renew(machine, ONE)))
    expect(await world.answer(renewal)).toBe(false);
});

test("a renewal waits for an expiry that was proposed before the group was deleted and the session created again", async () => {
  const world = await cluster();
  const { leader } = world;
  const submit = ({ schema, bytes }: Command) => new Waiting(leader.node.execute(schema, bytes, REQUEST));
  await send(world, create(ONE, SHORT));
  await world.run(2980);
  world.fate = ({ body }) =>
    body.length > 20_000 ? "lost" : body.length > 2_000 ? { afterMs: 60 } : "arrives";
  leader.execute(`SET slow=${"x".repeat(3_000)}`);
  submit(DELETION);
  const created = submit(create(ONE, SHORT));
  await world.run(5);
  submit(transaction(step("set", "stuck", { value: new Uint8Array(30_000) })));
  await world.answer(created);
  const renewal = renew(leader, ONE);
  await world.run(100);
  world.heal();
  expect(await world.answer(renewal)).toBe(false);
});

test("a session renewal is retried if its RPC fails, and is rejected at its timeout", async () => {
  const world = await cluster();
  await send(world, create(ONE, { ttlMs: 60_000 }));
  const [follower] = world.followers as [Machine];
  world.fate = ({ from }) => (from === follower ? { failure: "timeout" } : "arrives");
  const early = Array.from({ length: 3 }, () => renew(follower, ONE));
  await world.run(4000);
  const late = renew(follower, ONE);
  await world.run(1001);
  for (const { error } of early)
    expect(error).toMatchObject({ status: 503, details: { outcome: "unknown" } });
  world.heal();
  expect(await world.answer(late, 500)).toBe(true);
});

test("session renewals that queue up without a leader cause no busy loop, and reach the next leader in few messages", async () => {
  const world = await cluster();
  await send(world, create(ONE, { ttlMs: 60_000 }));
  const [follower] = world.followers as [Machine];
  world.isolate(follower);
  await world.until(() => follower.status.leader === null);
  const renewals: Waiting<boolean>[] = [];
  for (let n = 0; n < 500; n++) {
    renewals.push(renew(follower, ONE));
    await world.run(0.3);
  }
  const { turns } = follower;
  await world.run(1000);
  expect(follower.turns - turns).toBeLessThan(100);
  world.heal();
  let messages = 0;
  world.fate = ({ body }) => {
    messages += body.split("RenewRequest").length - 1;
    return "arrives";
  };
  for (const renewal of renewals) expect(await world.answer(renewal)).toBe(true);
  expect(messages).toBeGreaterThan(0);
  expect(messages).toBeLessThan(50);
});

test("renewing 10,000 sessions every 5 s writes nothing, and their expiry takes few entries", {
  tags: "long",
}, async () => {
  const world = await cluster(["A", "B"]);
  const { leader, machines } = world;
  const ids = Array.from({ length: 10_000 }, (_, n) => sessionId(n));
  const forAll = (ask: (at: Machine, id: string) => Promise<unknown>) =>
    world.answer(new Waiting(Promise.all(ids.map((id, n) => ask(machines[n % 2]!, id)))));
  await forAll(({ node }, id) => {
    const { schema, bytes } = create(id, { ttlMs: 5000 });
    return node.execute(schema, bytes, REQUEST);
  });
  await world.run(2000);
  const { lastIndex } = leader.raft;
  const writes = machines.flatMap(({ storage }) => [
    vi.spyOn(storage, "transactionSync"),
    vi.spyOn(storage, "sync"),
  ]);
  for (let round = 0; round < 3; round++) {
    await forAll(({ node }, id) => node.renew(id, REQUEST));
    await world.run(5000);
  }
  for (const write of writes) expect(write).not.toHaveBeenCalled();
  for (const { store } of machines) expect(store.sessions.size).toBe(10_000);
  await world.until(() => machines.every(({ store }) => store.sessions.size === 0), 5000);
  expect(leader.raft.lastIndex - lastIndex).toBeLessThan(25);
});

/** Creates 40 sessions, and lets them reach the given age. */
async function agedSessions(ttlMs: number, ageMs: number, members = ["A", "B", "C"]) {
  const world = await cluster(members);
  const ids = Array.from({ length: 40 }, (_, n) => sessionId(n));
  for (const id of ids) await send(world, create(id, { ttlMs }));
  await world.run(ageMs);
  return { world, ids };
}

test("routine renewals need no messages besides the heartbeats", async () => {
  const { world, ids } = await agedSessions(10_000, 3000);
  let messages = 0;
  world.fate = () => {
    messages++;
    return "arrives";
  };
  await world.run(300);
  const idle = messages;
  const renewals: Waiting<boolean>[] = [];
  for (const id of ids.slice(-20)) {
    renewals.push(renew(world.leader, id));
    await world.run(15);
  }
  expect(messages).toBeLessThanOrEqual(2 * idle);
  for (const renewal of renewals) expect(await world.answer(renewal, 120)).toBe(true);
});

test.each([
  ["with a TTL of 2 s", 2000, 667, undefined],
  ["with a TTL of 5 s", 5000, 3300, undefined],
  ["that is early", 10_000, 0, undefined],
  ["that is late", 10_000, 4001, undefined],
  ["at a single node", 10_000, 3300, ["A"]],
])("a renewal %s does not wait for a heartbeat", async (_, ttlMs, ageMs, members) => {
  const { world, ids } = await agedSessions(ttlMs, ageMs, members);
  for (const id of ids.slice(-3)) expect(await world.answer(renew(world.leader, id), 20)).toBe(true);
});

test("a routine renewal is not confirmed without a majority, and reaches the next leader", async () => {
  const { world, ids } = await agedSessions(10_000, 3300);
  const { leader } = world;
  world.isolate(leader);
  const renewal = renew(leader, ids.at(-1)!);
  await world.run(2500);
  expect(renewal.isPending).toBe(true);
  world.heal();
  expect(await world.answer(renewal)).toBe(true);
});
