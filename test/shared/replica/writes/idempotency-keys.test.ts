import { describe, expect, test } from "vitest";
import { createHandler } from "../../../../shared/http/handler.ts";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../../../shared/programs/objects/define-object.ts";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster, RARE_HEARTBEATS, World } from "../../../support/virtual/world.ts";

/** Tests idempotency keys across a restore, on full disks, and when an id is reused. */

const UNTIL = 1_700_000_060_000;

const counter = { initial: () => ({ n: 0 }), commands: { add: (state: { n: number }) => ++state.n } };

function call(world: World, machine: Machine, id: string, text: string) {
  const options = { timeoutMs: 5000, forward: true, call: { id, until: UNTIL } };
  return world.answer(
    new Waiting(machine.node.execute(TEXT_SCHEMA, new TextEncoder().encode(text), options)),
  );
}

const storedCalls = ({ storage }: Machine) =>
  storage.sql.exec("SELECT applied FROM sessions WHERE node LIKE '#%'").toArray();

describe("a restore keeps idempotency keys without their results", () => {
  test.each([
    ["the store", undefined, "DEL x", 0],
    ["a `defineStateMachine` program", () => defineStateMachine(counter).create(), "add", 2],
    ["a `defineObject` program", () => defineObject(counter).create(), "add", 2],
  ])(
    "a restore keeps idempotency keys but not their results, for %s",
    { tags: "long" },
    async (_name, program, text, next) => {
      const world = new World(["A"]);
      let machine = world.machines[0]!;
      if (program) machine.program = program;
      await machine.start();
      await call(world, machine, "first", text);
      for (const id of ["N", "M"]) {
        const parts = partsOf(await begin(world, machine));
        machine.crash();
        machine = await restored(world, parts, { id, ...(program && { program }) });
        await expect(call(world, machine, "first", text)).rejects.toMatchObject({ code: "result-lost" });
      }
      expect((await call(world, machine, "second", text)).result).toBe(next);
      await world.run(2000);
      machine.crash();
      await machine.start();
      await expect(call(world, machine, "first", text)).rejects.toMatchObject({ code: "result-lost" });
    },
  );
});

test.each(["no node", "a follower", "every node"])(
  "nodes with full disks drop expired idempotency keys without client traffic (%s restarts meanwhile)",
  { tags: "long" },
  async (who) => {
    const world = new World(["A", "B", "C"], { timings: RARE_HEARTBEATS });
    for (const machine of world.machines) {
      machine.disk = { used: 1e9, quota: 1e10, free: 1e11 };
      await machine.start();
    }
    await world.until(() => world.leaders.length === 1);
    await call(world, world.leader, "first", "SET x=1");
    for (const machine of world.machines) machine.disk = { ...machine.disk!, used: 1e10 };
    await world.run(58_000 - world.now);
    expect(world.machines.flatMap(storedCalls)).toHaveLength(3);
    for (const machine of { "a follower": world.followers.slice(1), "every node": world.machines }[who] ??
      []) {
      machine.crash();
      await machine.start();
    }
    await world.run(22_000);
    expect(world.machines.flatMap(storedCalls)).toEqual([]);
    if (who !== "no node") return;
    await world.run(520_000);
    const { lastIndex } = world.leader.raft;
    await world.run(600_000);
    expect([world.leader.raft.lastIndex, world.leader.status.commitIndex]).toEqual([lastIndex, 0]);
  },
);

describe.each([[["A"]], [["A", "B", "C"]]])("the nodes %j with full disks", (ids) => {
  test.each([
    ["the store", undefined, "SET x=1"],
    ["a state machine", () => defineStateMachine(counter).create(), "add"],
    ["a `defineObject` program", () => defineObject(counter).create(), "add"],
  ])("nodes with full disks drop the expired idempotency keys of %s", async (_name, program, text) => {
    const world = new World(ids, { timings: RARE_HEARTBEATS });
    for (const machine of world.machines) {
      if (program) machine.program = program;
      machine.disk = { used: 1e9, quota: 1e10, free: 1e11 };
      await machine.start();
    }
    await world.until(() => world.leaders.length === 1);
    await call(world, world.leader, "first", text);
    for (const machine of world.machines) machine.disk = { ...machine.disk!, used: 1e10 };
    await world.run(58_000 - world.now);
    expect(world.machines.flatMap(storedCalls)).toHaveLength(ids.length);
    await world.run(22_000);
    expect(world.machines.flatMap(storedCalls)).toEqual([]);
  });
});

describe("an idempotency key that is used for another kind of command", () => {
  const KINDS: Record<string, [method: string, path: string, body: string]> = {
    put: ["PUT", "/v1/kv/x", "1"],
    command: ["POST", "/command", '{"cmd":"SET x=1"}'],
    transaction: ["PUT", "/v1/txn", '[{"KV":{"Verb":"set","Key":"x","Value":""}}]'],
    session: ["PUT", `/v1/session/destroy/${crypto.randomUUID()}`, ""],
  };
  const pairs = Object.keys(KINDS).flatMap((first, _, all) =>
    all.filter((second) => second !== first).map((second) => [first, second] as const),
  );

  test.each(pairs)(
    "reusing the idempotency key of a %s for a %s gets 409, during and after the first request",
    async (first, second) => {
      const world = await cluster(["A", "B", "C"]);
      const { leader } = world;
      await call(world, leader, "raises the level", "SET y=1");
      const send = (kind: string) => {
        const [method, path, body] = KINDS[kind]!;
        const url = `http://127.0.0.1${path}?timeout=5000-call-0123456789abcdef-${UNTIL}`;
        return createHandler(leader.node, leader.store)(new Request(url, { method, body }));
      };
      const together = await world.answer(new Waiting(Promise.all([send(first), send(second)])));
      expect(together.map(({ status }) => status).sort()).toEqual([200, 409]);
      const later = await world.answer(new Waiting(send(together[0].ok ? second : first)));
      expect([later.status, await later.text()]).toEqual([409, expect.stringContaining("a different write")]);
    },
  );
});

test("a draining node answers the retry of an applied call, and a halted node refuses it", async () => {
  const world = await cluster(["A", "B", "C"]);
  const follower = world.followers[0]!;
  const { index } = await call(world, follower, "applied", "SET x=1");
  // A write that cannot reach the leader keeps the node draining.
  world.isolate(follower);
  follower.execute("SET y=1");
  await world.run(5);
  void follower.node.stop();
  await world.run(1);
  await expect(call(world, follower, "new", "SET z=1")).rejects.toMatchObject({ code: "stopping" });
  expect(await call(world, follower, "applied", "SET x=1")).toMatchObject({ index });
  follower.node.halt();
  await expect(call(world, follower, "applied", "SET x=1")).rejects.toMatchObject({ code: "stopping" });
});
