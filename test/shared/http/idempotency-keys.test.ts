import { describe, expect, test } from "vitest";
import { createHandlerWith } from "../../../shared/http/handler.ts";
import type { HandlerOptions } from "../../../shared/http/handler-options.ts";
import { objectRoutes } from "../../../shared/http/object/object-route.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { creationCall } from "../../../shared/protocol/lock-requests.ts";
import type { StateMachine } from "../../../shared/replica/state-machine/state-machine.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { compaction, write } from "../../support/virtual/short-logs.ts";
import { Waiting } from "../../support/virtual/waiting.ts";
import { cluster, isCaughtUp, World } from "../../support/virtual/world.ts";
import { UNKNOWN_SESSION } from "./consul/support.ts";
import { FACES, fakeNode } from "./support.ts";

const UNTIL = 1_700_000_300_000;
const KEY = `0123456789abcdef-${UNTIL}`;
const KEYED = { "idempotency-key": KEY };

type Write = readonly [method: string, path: string, body?: string];

const txn = (Key: string) => JSON.stringify([{ KV: { Verb: "set", Key } }]);
const batch = (value: string) => JSON.stringify({ ops: Array(40).fill({ put: "x", value }) });

/** A write, and others that differ from it. */
const WRITES: Record<string, readonly [Write, ...Write[]]> = {
  put: [
    ["PUT", "/v1/kv/x", "1"],
    ["PUT", "/v1/kv/x", "2"],
    ["PUT", "/v1/kv/y", "1"],
    ["PUT", "/v1/kv/x?flags=1", "1"],
    ["DELETE", "/v1/kv/x"],
  ],
  "expiring put": [
    ["PUT", "/v1/kv/x?expire-in=1h", "1"],
    ["PUT", "/v1/kv/x?expire-in=2h", "1"],
  ],
  "conditional put": [
    ["PUT", "/v1/kv/x?cas=0", "1"],
    ["PUT", "/v1/kv/x?cas=1", "1"],
  ],
  "large batch": [
    ["POST", "/v1/kv", batch("1")],
    ["POST", "/v1/kv", batch("2")],
  ],
  transaction: [
    ["PUT", "/v1/txn", txn("x")],
    ["PUT", "/v1/txn", txn("y")],
  ],
  command: [
    ["POST", "/command", '{"cmd":"SET x=1"}'],
    ["POST", "/command", '{"cmd":"SET x=2"}'],
  ],
  "new session": [
    ["PUT", "/v1/session/create", '{"TTL":"1h"}'],
    ["PUT", "/v1/session/create", '{"TTL":"2h"}'],
    ["PUT", `/v1/session/destroy/${UNKNOWN_SESSION}`],
  ],
};

/** The state machines of the nodes that run a program. */
const programs = new WeakMap<Machine, StateMachine>();

/** Sends a request to a node in virtual time. */
async function send(
  world: World,
  machine: Machine,
  [method, path, body]: Write,
  headers: Record<string, string> = KEYED,
  options: HandlerOptions = {},
): Promise<{ status: number; text: string }> {
  const program = programs.get(machine);
  const handler = createHandlerWith(
    (context, table) => [...table, ...(program ? objectRoutes(context, program) : [])],
    machine.node,
    program ? null : machine.store,
    options,
  );
  const request = new Request(`http://127.0.0.1${path}`, { method, body: body ?? null, headers });
  const reply = new Waiting(
    handler(request).then(async (one) => ({ status: one.status, text: await one.text() })),
  );
  // A session's id is hashed outside virtual time.
  if (path.includes("session/create"))
    for (const _ of [1, 2]) await crypto.subtle.digest("SHA-256", new Uint8Array());
  return await world.answer(reply);
}

const REUSED = { status: 409, text: expect.stringContaining("already used for a different write") };

async function storeCluster(): Promise<World> {
  const world = await cluster(["A", "B", "C"], { compaction });
  await send(world, world.leader, ["PUT", `/v1/kv/level?timeout=5s-call-${"f".repeat(16)}-${UNTIL}`, ""], {});
  return world;
}

test.each(Object.keys(WRITES))(
  "a repeated %s gets its first result at every node, and a different one gets 409",
  async (kind) => {
    const [first, ...others] = WRITES[kind]!;
    const world = await storeCluster();
    const result = await send(world, world.followers[0]!, first);
    expect(result.status, result.text).toBe(200);
    const { lastIndex } = world.leader.raft;
    const [method, path, body] = first;
    const inTimeout = `${path}${path.includes("?") ? "&" : "?"}timeout=1234-call-${KEY}`;
    for (const machine of world.machines) {
      for (const other of others) expect(await send(world, machine, other)).toEqual(REUSED);
      expect(await send(world, machine, first)).toEqual(result);
      expect(await send(world, machine, [method, inTimeout, body!], {})).toEqual(result);
    }
    expect(world.leader.raft.lastIndex).toBe(lastIndex);
  },
);

test("a follower that has not applied the first write yet tells a retry from a different write", async () => {
  const world = await storeCluster();
  const [lagging] = world.followers as [Machine];
  const [first, other] = WRITES.put as [Write, Write];
  world.isolate(lagging);
  await send(world, world.leader, first);
  world.heal();
  expect(await send(world, lagging, other)).toEqual(REUSED);
  expect(await send(world, lagging, first)).toEqual({ status: 200, text: "true" });
});

test("retries and different writes are told apart after a compaction, a snapshot and a restart", {
  tags: "long",
}, async () => {
  const world = await storeCluster();
  const [behind] = world.followers as [Machine];
  const [first, other] = WRITES["expiring put"] as [Write, Write];
  behind.crash();
  await send(world, world.leader, first);
  await world.run(3000);
  await write(world, 80);
  await world.run(3000);
  await behind.start();
  await world.until(() => isCaughtUp(world, behind));
  await world.run(2000);
  for (const machine of world.machines) machine.crash();
  for (const machine of world.machines) await machine.start();
  await world.until(() => world.leaders.length === 1);
  for (const machine of world.machines) {
    expect(await send(world, machine, other)).toEqual(REUSED);
    expect(await send(world, machine, first)).toEqual({ status: 200, text: "true" });
  }
});

test("the client may undo a lock's first request by destroying its session under the same key", async () => {
  const world = await storeCluster();
  const Acquire = {
    Session: UNKNOWN_SESSION,
    Until: UNTIL,
    FirstIndex: 1,
    Queue: "q/",
    Txn: JSON.parse(txn("x")),
  };
  const create: Write = ["PUT", "/v1/session/create", JSON.stringify({ TTL: "1h", Acquire })];
  expect((await send(world, world.leader, create, {})).status).toBe(200);
  const undo: Write = [
    "PUT",
    `/v1/session/destroy/${UNKNOWN_SESSION}?timeout=5s-call-${creationCall(Acquire).id}`,
  ];
  for (const machine of world.machines)
    expect(await send(world, machine, undo, {})).toEqual({ status: 200, text: "true" });
  expect(world.leader.store.sessions.has(UNKNOWN_SESSION)).toBe(true);
});

describe("programs", () => {
  const definition = {
    initial: () => ({ n: 0 }),
    commands: {
      add: (state: { n: number }, by: number) => (state.n += by),
      subtract: (state: { n: number }, by: number) => (state.n -= by),
    },
  };

  async function running(create: () => StateMachine): Promise<World> {
    const world = new World(["A", "B", "C"]);
    for (const machine of world.machines) {
      machine.program = () => programs.set(machine, create()).get(machine)!;
      await machine.start();
    }
    await world.until(() => world.leaders.length === 1);
    return world;
  }

  test("an object refuses another argument or another method under one key", async () => {
    const world = await running(() => defineObject({ ...definition, remote: true }).create());
    const first: Write = ["POST", "/v1/object/add", "1"];
    await send(world, world.followers[0]!, first);
    await world.run(500);
    for (const machine of world.machines) {
      expect(await send(world, machine, ["POST", "/v1/object/add", "2"])).toEqual(REUSED);
      expect(await send(world, machine, ["POST", "/v1/object/subtract", "1"])).toEqual(REUSED);
      expect(await send(world, machine, first)).toEqual({ status: 200, text: '{"result":1}' });
    }
    expect(await send(world, world.leader, first, { "idempotency-key": "1" })).toMatchObject({ status: 400 });
    expect(await send(world, world.leader, ["POST", "/v1/object/add?dry-run", "1"], {})).toEqual({
      status: 400,
      text: expect.stringContaining("unknown parameter"),
    });
  });

  test("a command is compared as it was sent, even if `acceptText` encodes each attempt differently", async () => {
    const world = await running(() => defineStateMachine(definition).create());
    let attempts = 0;
    const options = { acceptText: (text: string) => new TextEncoder().encode(`${text} ${++attempts}`) };
    const command = (machine: Machine, cmd: string) =>
      send(world, machine, ["POST", "/command", JSON.stringify({ cmd })], KEYED, options);
    for (const machine of world.machines) {
      expect(JSON.parse((await command(machine, "add")).text)).toMatchObject({ result: 1 });
      expect(await command(machine, "subtract")).toEqual(REUSED);
    }
  });
});

test("every write refuses a malformed Idempotency-Key, or one that contradicts ?timeout", async () => {
  const world = await storeCluster();
  const { lastIndex } = world.leader.raft;
  const malformed = { "idempotency-key": UNKNOWN_SESSION };
  const writes: Write[] = [...Object.values(WRITES).flat(), ["DELETE", "/v1/members/C"]];
  for (const one of writes)
    expect(await send(world, world.leader, one, malformed), one[1]).toEqual({
      status: 400,
      text: expect.stringContaining("NONCE-UNTIL"),
    });
  const other: Write = ["PUT", `/v1/kv/x?timeout=5s-call-${"e".repeat(16)}-${UNTIL}`, "1"];
  expect(await send(world, world.leader, other)).toMatchObject({ status: 400 });
  expect(world.leader.raft.lastIndex).toBe(lastIndex);

  const options = { fetch: () => new Response("own") };
  const unaffected: Write[] = [
    ["POST", "/command", '{"cmd":"GET x"}'],
    ["PUT", "/v1/txn", '[{"KV":{"Verb":"get-tree","Key":""}}]'],
    ["POST", "/own"],
  ];
  for (const one of unaffected)
    expect((await send(world, world.leader, one, malformed, options)).status).toBe(200);
});

test.each(Object.keys(WRITES))(
  "a %s ignores a browser's Idempotency-Key if ?timeout has a key",
  async (kind) => {
    const [method, path, body] = WRITES[kind]![0];
    const world = await storeCluster();
    const keyed: Write = [method, `${path}${path.includes("?") ? "&" : "?"}timeout=5s-call-${KEY}`, body!];
    const result = await send(world, world.leader, keyed, { "idempotency-key": '"8714523"' });
    expect(result.status, result.text).toBe(200);
    const { lastIndex } = world.leader.raft;
    expect(await send(world, world.leader, keyed, { "idempotency-key": '"99"' })).toEqual(result);
    expect(world.leader.raft.lastIndex).toBe(lastIndex);
  },
);

test.each(FACES)("the key in the header reaches the node over %s", async (_name, open) => {
  const node = fakeNode();
  const face = await open(node);
  await face.call("POST", "/command", '{"cmd":"SET x=1"}', KEYED);
  await face.close();
  expect(node.asked).toMatchObject([{ options: { call: { id: KEY, until: UNTIL } } }]);
});
