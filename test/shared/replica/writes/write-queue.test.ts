import { describe, expect, test, vi } from "vitest";
import { createHandler } from "../../../../shared/http/handler.ts";
import { webHost } from "../../../../shared/http/host.ts";
import type { HttpRequest } from "../../../../shared/http/request.ts";
import type { NodeOptions } from "../../../../shared/membership/node-options.ts";
import { timeoutWithCall } from "../../../../shared/protocol/idempotency-key.ts";
import { DESTROY_SESSION_JSON } from "../../../../shared/protocol/lock-requests.ts";
import { DEFAULT_WRITE_QUEUE_LIMITS } from "../../../../shared/replica/defaults.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { compaction, write as writeKeys } from "../../../support/virtual/short-logs.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { isCaughtUp, World } from "../../../support/virtual/world.ts";

type Write = readonly [method: string, path: string, body?: string];

const times = <Value>(length: number, make: (at: number) => Value) =>
  Array.from({ length }, (_, at) => make(at));
const batch = (count: number, value = "v"): Write => [
  "POST",
  "/v1/kv",
  JSON.stringify({ ops: times(count, (at) => ({ put: `k${at}`, value })) }),
];
const txn = (count: number, Verb = "set"): Write => [
  "PUT",
  "/v1/txn",
  JSON.stringify([
    { KV: { Verb: "set", Key: "t" } },
    ...times(count - 1, (at) => ({ KV: { Verb, Key: `k${at}` } })),
  ]),
];
const put = (value: string, key = "k0"): Write => ["PUT", `/v1/kv/${key}`, value];
const LARGE = batch(17);

/** A cluster with syncs of 100 ms, whose nodes have one large write in flight. */
async function start(options: Partial<NodeOptions> = {}) {
  const world = new World(["A", "B", "C"]);
  const writeQueueLimits = { ...DEFAULT_WRITE_QUEUE_LIMITS, firstWindow: 1, maxWindow: 1, minWrites: 1 };
  for (const machine of world.machines) {
    machine.options = { writeQueueLimits, ...options };
    await machine.start();
  }
  await world.until(() => world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)));
  await world.run(2000);
  for (const machine of world.machines) machine.syncMs = 100;
  return world;
}

const host = {
  ...webHost,
  readBody: ({ body }: HttpRequest) => body as Uint8Array,
  connectionOf: (request: HttpRequest) => (request as { connection?: object }).connection,
  defer: (task: () => void) => void setImmediate(task),
};

/** Sends a request to a node's HTTP handler. */
function send(
  { node, store }: Machine,
  [method, path, text = ""]: Write,
  { timeout = "60s", connection, type }: { timeout?: string; connection?: object; type?: string } = {},
) {
  const url = `http://127.0.0.1${path}${path.includes("?") ? "&" : "?"}timeout=${timeout}`;
  const request = {
    method,
    url,
    headers: new Headers({
      "content-length": String(Buffer.byteLength(text)),
      ...(type && { "content-type": type }),
    }),
    body: Buffer.from(text),
    connection,
  };
  return new Waiting(createHandler(node, store, { host })(request));
}

async function statuses(world: World, replies: readonly Waiting<Response>[]): Promise<number[]> {
  await world.until(() => replies.every(({ isPending }) => !isPending));
  return replies.map(({ value }) => value.status);
}

const answered = (replies: readonly Waiting<Response>[]) =>
  replies.filter(({ isPending }) => !isPending).length;
const storedAt = ({ store }: Machine) => Buffer.from(store.get("k0")?.value ?? []).toString();
const withCall = (ms: number, name = "a") =>
  timeoutWithCall(ms, { id: `${name.repeat(16)}-1700000060000`, until: 1_700_000_060_000 });

describe.for(["leader", "follower"])("at the %s", (role) => {
  const nodeOf = (world: World) => (role === "leader" ? world.leader : world.followers[0]!);

  test.for([
    ["batches of 17", LARGE],
    ["transactions of 17", txn(17)],
    ["transactions that read a prefix", txn(2, "get-tree")],
    ["values of 17 KiB", put("v".repeat(17 << 10))],
    [
      "text commands of 17 KiB",
      ["POST", "/command", JSON.stringify({ cmd: `SET a=${"v".repeat(17 << 10)}` })],
    ],
    ["prefix deletes", ["DELETE", "/v1/kv/k?recurse"]],
  ] as const)("a small put overtakes waiting %s", async ([, write]) => {
    const world = await start();
    const load = times(8, () => send(nodeOf(world), write));
    await world.run(10);
    expect(await statuses(world, [send(nodeOf(world), put("small"))])).toEqual([200]);
    expect(answered(load)).toBeLessThanOrEqual(2);
    expect(await statuses(world, load)).toEqual(times(8, () => 200));
  });

  test("large writes keep their order", async () => {
    const world = await start();
    const values: string[] = [];
    nodeOf(world).store.onChange("k0", () => values.push(storedAt(nodeOf(world))));
    const sent = times(6, String);
    await statuses(
      world,
      sent.map((value) => send(nodeOf(world), batch(17, value))),
    );
    expect(values).toEqual(sent);
  });

  test("a write that times out while it waits has no effect, and says so", async () => {
    const world = await start();
    const load = times(8, () => send(nodeOf(world), LARGE));
    const sentAt = world.now;
    const reply = await world.answer(send(nodeOf(world), batch(17, "late"), { timeout: "300ms" }));
    expect(world.now - sentAt).toBeCloseTo(300, -1);
    expect(reply.status).toBe(503);
    expect(await reply.json()).toMatchObject({ code: "timeout", outcome: "none" });
    await statuses(world, load);
    await world.run(1000);
    expect(storedAt(nodeOf(world))).toBe("v");
  });
});

test.for([
  ["a batch of 16 values of 1 KiB", batch(16, "v".repeat(1024))],
  ["a batch whose values look like operations", batch(16, '\\"{}{}')],
  ["a transaction of 16", txn(16)],
  ["a value of 16 KiB with the longest key", put("v".repeat(16 << 10), "k".repeat(512))],
  ["a delete", ["DELETE", "/v1/kv/k0"]],
  ["a new session", ["PUT", "/v1/session/create", "{}"]],
] as const)("%s is a small write", async ([, write]) => {
  const world = await start();
  const load = times(8, () => send(world.leader, LARGE));
  expect(await statuses(world, [send(world.leader, write)])).toEqual([200]);
  expect(answered(load)).toBeLessThanOrEqual(2);
});

test("the wait counts toward the timeout of a write that is then accepted", async () => {
  const world = await start();
  send(world.leader, LARGE);
  const sentAt = world.now;
  const reply = await world.answer(send(world.leader, LARGE, { timeout: "150ms" }));
  expect(world.now - sentAt).toBeCloseTo(150, -1);
  expect(await reply.json()).toMatchObject({ code: "timeout", outcome: "unknown" });
});

test("under a lasting overload, accepted writes have time to succeed", async () => {
  const world = await start();
  const load = [];
  for (let count = 0; count < 150; count++, await world.run(20))
    load.push(send(world.leader, LARGE, { timeout: "1s" }));
  expect((await statuses(world, load)).filter((status) => status === 200).length).toBeGreaterThan(30);
});

describe("a write that is pipelined behind a waiting write", () => {
  test.for([
    ["batch", batch(17, "first")],
    ["transaction", txn(17)],
  ] as const)("does not overtake a %s, and waits for no later write", async ([, first]) => {
    const world = await start();
    const connection = {};
    const before = times(3, () => send(world.leader, LARGE));
    const own = [first, put("second")].map((write) => send(world.leader, write, { connection }));
    await world.run(10);
    const later = times(5, () => send(world.leader, put("v".repeat(20_000), "other")));
    await statuses(world, [...before, ...own]);
    expect(storedAt(world.leader)).toBe("second");
    expect(answered(later)).toBeLessThanOrEqual(1);
  });

  test("still waits if a write between them has timed out", async () => {
    const world = await start();
    const connection = {};
    const load = times(4, () => send(world.leader, LARGE));
    const own = [
      send(world.leader, batch(17, "first"), { connection }),
      send(world.leader, batch(17, "late"), { connection, timeout: "50ms" }),
      send(world.leader, put("third"), { connection }),
    ];
    expect(await statuses(world, [...own, ...load])).toEqual([200, 503, 200, 200, 200, 200, 200]);
    expect(storedAt(world.leader)).toBe("third");
  });

  test("does not overtake it by creating a session and taking a lock", async () => {
    const world = await start();
    const { leader } = world;
    await statuses(world, [send(leader, ["PUT", "/v1/session/create", "{}"])]);
    const connection = {};
    const load = times(4, () => send(leader, LARGE));
    const Session = "aaaaaaaa-aaaa-4aaa-8aaa-aaaaaaaaaaaa";
    const Txn = [{ KV: { Verb: "lock", Key: "k0", Session, Value: btoa("second") } }];
    const Acquire = {
      Session,
      Until: 1_700_000_060_000,
      FirstIndex: leader.node.firstIndex,
      Queue: "q/",
      Txn,
    };
    const own = [
      send(leader, batch(17, "first"), { connection }),
      send(leader, ["PUT", "/v1/session/create", JSON.stringify({ Acquire })], { connection }),
    ];
    await statuses(world, [...own, ...load]);
    expect(storedAt(leader)).toBe("second");
  });

  test("goes ahead once that write has timed out", async () => {
    const world = await start();
    const connection = {};
    const load = times(8, () => send(world.leader, LARGE));
    const own = [
      send(world.leader, LARGE, { connection, timeout: "50ms" }),
      send(world.leader, put("second"), { connection }),
    ];
    expect(await statuses(world, own)).toEqual([503, 200]);
    expect(answered(load)).toBeLessThanOrEqual(2);
  });
});

test("a full queue refuses large writes, but no small ones", async () => {
  const world = await start({ maxWaitingBytes: 100_000 });
  const load = times(6, () => send(world.leader, put("v".repeat(20_000))));
  await world.run(10);
  const small = times(4, () => send(world.leader, put("v".repeat(16_000))));
  expect(await statuses(world, small)).toEqual([200, 200, 200, 200]);
  expect(await statuses(world, load)).toEqual([200, 200, 200, 200, 429, 429]);
});

test("a full queue refuses neither a small write with a long body, nor the retry of an applied write", async () => {
  const world = await start({ maxWaitingBytes: 500_000 });
  const large = put("v".repeat(120_000));
  const sendOnce = () => send(world.leader, large, { timeout: withCall(60_000) });
  await statuses(world, [sendOnce()]);
  times(4, () => send(world.leader, large));
  await world.run(10);
  const escaped = batch(1, "\u0001".repeat(16_000));
  const replies = [send(world.leader, large), sendOnce(), send(world.leader, escaped)];
  expect(await statuses(world, replies)).toEqual([429, 200, 200]);
});

test("one client's short timeout during an outage does not cost the others their waiting writes", async () => {
  const world = await start({ writeQueueLimits: { ...DEFAULT_WRITE_QUEUE_LIMITS, firstWindow: 60 } });
  for (const machine of world.machines) machine.syncMs = 2;
  const follower = world.followers[0]!;
  const impatient = send(follower, LARGE, { timeout: "1s" });
  const load = times(20, () => send(follower, LARGE, { timeout: "5s" }));
  await world.run(0.5);
  world.isolate(follower);
  await world.run(2600);
  world.heal();
  expect(await statuses(world, [impatient, ...load])).toEqual([503, ...times(20, () => 200)]);
});

test("large writes in flight leave room for small ones", async () => {
  const world = await start({ maxWaitingBytes: 100_000, writeQueueLimits: DEFAULT_WRITE_QUEUE_LIMITS });
  const load = times(4, () => send(world.leader, put("v".repeat(24_000))));
  await world.run(10);
  expect(await statuses(world, [send(world.leader, put("v".repeat(16_000))), ...load])).toEqual(
    times(5, () => 200),
  );
});

test.for(["before", "after"])(
  "a retry that arrives %s its call is applied does not wait for the queue",
  async (when) => {
    const world = await start();
    const [leader, follower] = [world.leader, world.followers[0]!];
    const first = send(leader, batch(17, "once"), { timeout: withCall(60_000) });
    const load = times(12, () => send(follower, put("v".repeat(20_000), "other")));
    await world.run(when === "before" ? 10 : 400);
    expect(
      await statuses(world, [send(follower, batch(17, "once"), { timeout: withCall(60_000) }), first]),
    ).toEqual([200, 200]);
    expect(answered(load)).toBeLessThanOrEqual(4);
    await statuses(world, load);
    expect(leader.store.get("k0")?.version).toBe(1);
  },
);

test("waiting writes fail with the outcome none when their node stops", async () => {
  const world = await start();
  const follower = world.followers[0]!;
  const load = times(20, () => send(follower, LARGE));
  await world.run(10);
  void follower.node.stop();
  expect(await statuses(world, load)).toEqual([200, ...times(19, () => 503)]);
  expect(await load[19]!.value.json()).toMatchObject({ code: "stopping", outcome: "none" });
});

test("a follower that installs a snapshot answers its waiting writes, and their retries take effect once", async () => {
  const world = await start({ compaction });
  for (const machine of world.machines) machine.syncMs = 1;
  const follower = world.followers[0]!;
  world.isolate(follower);
  await writeKeys(world, 30);
  await world.run(2 * compaction.followerPatienceMs);
  await writeKeys(world, 30);
  const keys = times(4, String);
  const sendAll = () =>
    keys.map((key) => send(follower, put("v".repeat(20_000), key), { timeout: withCall(60_000, key) }));
  const versions = ({ store }: Machine) => keys.map((key) => store.get(key)?.version);
  follower.syncMs = 100;
  world.heal();
  await world.until(() => follower.eventsOf("snapshot-begun").length > 0);
  const load = sendAll();
  await world.until(() => follower.eventsOf("snapshot-taken").length > 0);
  expect(answered(load)).toBe(4);
  expect(await Promise.all(load.map(({ value }) => value.json()))).toMatchObject(
    ["unknown", "none", "none", "none"].map((outcome) => ({ code: "stopping", outcome })),
  );
  await world.until(() => isCaughtUp(world, follower));
  expect(versions(world.leader)).toEqual([1, undefined, undefined, undefined]);
  expect(await statuses(world, sendAll())).toEqual([200, 200, 200, 200]);
  expect(versions(follower)).toEqual([1, 1, 1, 1]);
});

test("without a leader, a waiting write fails with no-leader, and the queue moves again afterwards", async () => {
  const world = await start();
  const follower = world.followers[0]!;
  world.isolate(follower);
  await world.run(3000);
  const load = times(3, () => send(follower, LARGE));
  const reply = await world.answer(send(follower, LARGE, { timeout: "1s" }));
  expect(await reply.json()).toMatchObject({ code: "no-leader", outcome: "none" });
  world.heal();
  expect(await statuses(world, load)).toEqual([200, 200, 200]);
});

test("commands that are passed to a node inside its process do not wait", async () => {
  const world = await start();
  const commands = times(8, () => world.leader.execute(`SET a=${"v".repeat(20_000)}`));
  await world.run(250);
  expect(commands.filter(({ isPending }) => isPending)).toEqual([]);
});

test("a waiting batch is not parsed, and refused batches are parsed in separate turns", async () => {
  const world = await start();
  const { leader } = world;
  send(leader, LARGE);
  const turns: number[] = [];
  const { parse } = JSON;
  vi.spyOn(JSON, "parse").mockImplementation((text, reviver) => {
    if (text.length > 600_000) turns.push(leader.turns);
    return parse(text, reviver);
  });
  const malformed = times(3, () => send(leader, ["POST", "/v1/kv", `{"ops":"${"v".repeat(600_000)}"}`]));
  await world.run(50);
  expect(turns).toEqual([]);
  expect(await statuses(world, malformed)).toEqual([400, 400, 400]);
  expect(new Set(turns).size).toBe(3);
});

test("a write that is pipelined behind a slow read keeps its own timeout", async () => {
  const world = await start();
  const follower = world.followers[0]!;
  world.isolate(follower);
  const connection = {};
  send(follower, ["PUT", "/v1/txn", '[{"KV":{"Verb":"get","Key":"a"}}]'], { connection });
  const reply = await world.answer(send(follower, LARGE, { connection, timeout: "1s" }), 1100);
  expect(reply.status).toBe(503);
});

test("one slow write does not make the writes behind it time out", async () => {
  const world = await start();
  const follower = world.followers[0]!;
  const load = times(6, () => send(follower, LARGE, { timeout: "5s" }));
  await world.run(1);
  follower.pause();
  await world.run(2600);
  await follower.resume();
  expect(await statuses(world, load)).toEqual(times(6, () => 200));
});

test("a session's destruction does not overtake the large transaction that releases its locks", async () => {
  const world = await start();
  const { leader } = world;
  const created = await world.answer(send(leader, ["PUT", "/v1/session/create", "{}"]));
  const { ID: Session } = (await created.json()) as { ID: string };
  const steps = (Verb: string): Write => [
    "PUT",
    "/v1/txn",
    JSON.stringify(times(17, (at) => ({ KV: { Verb, Key: `k${at}`, Session } }))),
  ];
  await statuses(world, [send(leader, steps("lock"))]);
  expect(await statuses(world, [send(leader, steps("unlock"), { type: DESTROY_SESSION_JSON })])).toEqual([
    200,
  ]);
});

test("a waiting batch counts with the size of its command, not of its JSON", async () => {
  const world = await start({ maxWaitingBytes: 20_000 });
  const write = batch(100);
  const load = times(15, () => send(world.leader, write));
  expect(15 * write[2]!.length).toBeGreaterThan(2 * 19_000);
  expect(await statuses(world, load)).toEqual(times(15, () => 200));
});

describe("batches that wait for a cluster version", () => {
  const expiring = (value: string): Write => [
    "POST",
    "/v1/kv",
    JSON.stringify({ ops: times(17, (at) => ({ putExpiring: `e${at}`, value, expireIn: "5m" })) }),
  ];

  /** The version cannot rise, because a member has been down since the others started. */
  async function withUnknownMember(options: Partial<NodeOptions> = {}) {
    const world = await start(options);
    const [, ...rest] = world.machines;
    for (const machine of world.machines) machine.crash();
    for (const machine of rest) await machine.start();
    await world.run(4000);
    return world;
  }

  test("hold no place in the window", async () => {
    const world = await withUnknownMember();
    const held = times(4, () => send(world.leader, expiring("v")));
    await world.run(10);
    expect(await statuses(world, [send(world.leader, LARGE)])).toEqual([200]);
    expect(answered(held)).toBe(0);
    expect(await statuses(world, held)).toEqual(times(4, () => 409));
  });

  test("count toward the limit on pending bytes while they wait", async () => {
    const world = await withUnknownMember({ maxWaitingBytes: 50_000 });
    const write = expiring("v".repeat(2000));
    const held = send(world.leader, write);
    await world.run(10);
    expect(await statuses(world, [send(world.leader, write), held])).toEqual([429, 409]);
    expect(await statuses(world, [send(world.leader, write)])).toEqual([409]);
  });
});
