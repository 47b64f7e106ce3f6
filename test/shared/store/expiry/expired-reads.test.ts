import { describe, expect, onTestFinished, test, vi } from "vitest";
import { EmbeddedNode } from "../../../../shared/node/embedded-node.ts";
import type { TransactionResult } from "../../../../shared/store/commands/transaction.ts";
import { ExpiredDeletions } from "../../../../shared/store/expiry/expired-deletions.ts";
import { KeySpace } from "../../../../shared/store/key-space/key-space.ts";
import { Random } from "../../../../sim/random.ts";
import { SEED } from "../../../support/seed.ts";
import { HOUR, holders, put, wallTime } from "../../../support/virtual/expiry.ts";
import { REQUEST, send } from "../../../support/virtual/locks.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { objectCluster, rest } from "../../../support/virtual/objects.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";
import { create, ONE, step, TWO, transaction } from "../locks/commands.ts";

/** Reads and conditions that meet an expired key before the leader's next round has deleted it. */

const LONG = { tags: "long" };
type Call = readonly [method: string, path: string, body?: unknown];

function request({ code, node, store }: Machine, [method, path, body]: Call) {
  const init = { method, ...(body !== undefined && { body: JSON.stringify(body) }) };
  const reply = code.createHandler(node, store)(new Request(`http://127.0.0.1${path}`, init));
  return new Waiting(
    reply.then(async (response) => ({ status: response.status, text: await response.text() })),
  );
}

const ask = (world: World, machine: Machine, ...call: Call) => world.answer(request(machine, call));
const txn = (...steps: object[]): Call => ["PUT", "/v1/txn", steps.map((KV) => ({ KV }))];
const DELETE = { method: "DELETE" };
const SET = { Verb: "set", Key: "other", Value: "" };

/** Returns a time just after one of the leader's rounds, so that the next one is 190 ms later. */
function afterRound(world: World): number {
  return Math.ceil(wallTime(world) / 200) * 200 + 210;
}

/** Puts `code/ann`, and returns its index just after it has expired. */
async function expire(world: World): Promise<number> {
  const atMs = afterRound(world);
  const { index } = await world.answer(put(world.leader, "code/ann", { atMs }));
  await world.run(atMs + 1 - wallTime(world));
  expect(holders(world, "code/ann")).toBe("ABC");
  return index;
}

const READS: Record<string, Call> = {
  "a key": ["GET", "/v1/kv/code/ann"],
  "a raw value": ["GET", "/v1/kv/code/ann?raw"],
  "a list": ["GET", "/v1/kv/code/?recurse"],
  "a page": ["GET", "/v1/kv/code/?recurse&page-size=1"],
  "a page in reverse": ["GET", "/v1/kv/code/?recurse&page-size=1&page-reverse"],
  keys: ["GET", "/v1/kv/code/?keys"],
  "a blocking read": ["GET", "/v1/kv/code/ann?index=1&wait=10ms"],
  changes: ["GET", "/v1/kv/code/?recurse&changes"],
  "a transaction's get": txn({ Verb: "get", Key: "code/ann" }),
  "a transaction's get-tree": txn({ Verb: "get-tree", Key: "code/" }),
  "a writing transaction's get": txn(SET, { Verb: "get-or-empty", Key: "code/ann" }),
  "a writing transaction's get-tree": txn(SET, { Verb: "get-tree", Key: "code/" }),
  "the command GET": ["POST", "/command", { cmd: "GET code/ann" }],
};

describe.for(["leader", "follower"] as const)("at a %s", (role) => {
  const at = (world: World) => (role === "leader" ? world.leader : world.followers[0]!);

  test("every kind of read omits an expired key, and a stale read still shows it", LONG, async () => {
    const world = await cluster();
    for (const [name, call] of Object.entries(READS)) {
      await expire(world);
      expect((await ask(world, at(world), "GET", "/v1/kv/code/ann?stale")).status).toBe(200);
      const began = world.now;
      const { status, text } = await ask(world, at(world), ...call);
      expect(status, name).toBeLessThan(500);
      expect(text, name).not.toMatch(/^v$|"v"|dg==|\["code/);
      expect([at(world).store.get("code/ann"), world.now - began < 50], name).toEqual([null, true]);
    }
  });

  test("no condition sees an expired key", LONG, async () => {
    const world = await cluster();
    await send(world, create(ONE));
    const cases: [call: (index: number) => Call, answer: RegExp][] = [
      [() => ["PUT", "/v1/kv/code/ann?cas=0", 1], /^true/],
      [() => ["PUT", "/v1/kv/code/ann?cas=0&expire-in=1h", 1], /^true/],
      [(index) => ["PUT", `/v1/kv/code/ann?cas=${index}`, 1], /^false/],
      [() => ["DELETE", "/v1/kv/code/ann?cas=1"], /^true/],
      [
        (cas) => ["POST", "/v1/kv", { ops: [{ delete: "x" }, { delete: "code/ann", cas }] }],
        /Index":0,"code":"cas-failed"}]/,
      ],
      [(cas) => ["POST", "/v1/kv", { ops: [{ put: "code/ann", value: "", cas }] }], /cas-failed/],
      [(Index) => txn(SET, { Verb: "check-index", Key: "code/ann", Index }), /doesn't exist/],
      [() => txn(SET, { Verb: "check-not-exists", Key: "code/ann" }), /"Errors":null/],
      [() => ["POST", "/command", { cmd: "CAS code/ann v w" }], /"result":false/],
      [() => ["POST", "/command", { cmd: "DEL code/ann" }], /"result":0/],
    ];
    for (const [call, answer] of cases) {
      const index = await expire(world);
      expect((await ask(world, at(world), ...call(index))).text, call(index)[1]).toMatch(answer);
    }
    await send(world, create(TWO));
    await ask(world, at(world), "PUT", `/v1/kv/code/ann?acquire=${ONE}`, 1);
    await expire(world);
    expect((await ask(world, at(world), "PUT", `/v1/kv/code/ann?acquire=${TWO}`, 1)).text).toMatch(/^true/);
  });

  test("after a restart, no read or condition waits for a backlog of other keys", LONG, async () => {
    const world = await cluster();
    await world.answer(put(world.leader, ["b/3", "old/98", "old/99"]));
    await withBacklog(world, ["a", "b/1", "b/2", "c", "d", "e/1", "old/9"]);
    const { node, store } = at(world);
    const answers = [
      request(at(world), ["GET", "/v1/kv/a"]),
      request(at(world), ["GET", "/v1/kv/b/?keys"]),
      request(at(world), ["PUT", "/v1/kv/c?cas=0", 1]),
      request(at(world), ["GET", "/v1/kv/old/?recurse&page-size=1&page-after=old/8"]),
    ];
    const embedded = new Waiting(
      new EmbeddedNode(node, store).read((one) => [one.get("d"), one.list("e/"), one.list("b/3").length]),
    );
    expect(await world.answer(embedded)).toEqual([null, [], 1]);
    await world.until(() => answers.every(({ isPending }) => !isPending));
    expect(answers.map(({ value }) => value.text)).toEqual([
      expect.stringContaining("key-not-found"),
      expect.stringMatching(/^\["b\/3"]/),
      expect.stringMatching(/^true/),
      expect.stringContaining('"old/98"'),
    ]);
    expect([...store.scanKeys("old/")].length).toBeGreaterThan(4000);
  });
});

test("a condition does not see a put that expired before it was applied", async () => {
  const world = await cluster();
  await world.answer(put(world.leader, "first", { inMs: HOUR }));
  put(world.leader, "code", { atMs: wallTime(world) - 1 });
  expect((await ask(world, world.leader, "PUT", "/v1/kv/code?cas=0", 1)).text).toMatch(/^true/);
  expect(world.leader.store.get("code")?.expiresAt).toBeUndefined();
});

test("a blocking read that is woken by such a put omits it", async () => {
  const world = await cluster();
  const { clusterId } = world.leader.node;
  for (const query of ["raw", "recurse&changes", `recurse&changes=${clusterId}`]) {
    const { index } = await world.answer(put(world.leader, "first", { inMs: HOUR }));
    const atMs = afterRound(world);
    await world.run(atMs + 1 - wallTime(world));
    const read = request(world.followers[0]!, ["GET", `/v1/kv/code?${query}&index=${index}`]);
    await world.run(20);
    put(world.leader, "code", { atMs });
    const { status, text } = await world.answer(read);
    expect(status, query).toBeLessThan(500);
    expect(text, query).not.toMatch(/^v$|dg==/);
  }
});

/** Restarts the cluster after `own` has expired, behind 16,000 other keys. */
async function withBacklog(world: World, own: readonly string[]): Promise<void> {
  const atMs = wallTime(world) + 5000;
  for (let batch = 0; batch < 8; batch++) {
    const keys = Array.from({ length: 2000 }, (_, n) => `old/${batch}/${n}`);
    await world.answer(put(world.leader, keys, { atMs }));
  }
  await world.answer(put(world.leader, own, { atMs: atMs + 300 }));
  for (const machine of world.machines) machine.crash();
  await world.run(10_000);
  for (const machine of world.machines) {
    machine.syncMs = 20;
    await machine.start();
  }
  await world.until(() => world.leaders.length > 0);
}

test("beside a backlog, a read of changes searches only the changed keys", LONG, async () => {
  const world = await cluster();
  const keys = Array.from({ length: 4000 }, (_, n) => `big/${n}`);
  const { index } = await world.answer(put(world.leader, keys));
  await withBacklog(world, ["big/code"]);
  const search = vi.spyOn(KeySpace.prototype, "statesOfPage");
  onTestFinished(() => void vi.restoreAllMocks());
  const { node, store } = world.leader;
  const path = `/v1/kv/big/?recurse&changes=${node.clusterId}&index=${index}`;
  expect((await ask(world, world.leader, "GET", path)).text).toBe('{"Rows":[],"Deleted":["big/code"]}');
  expect(search).not.toHaveBeenCalled();
  expect([...store.scanKeys("old/")].length).toBeGreaterThan(4000);
});

test("beside a backlog, a transaction that reads too many keys is refused at once", LONG, async () => {
  const world = await cluster(["A"]);
  for (let batch = 0; batch < 15; batch++) {
    const keys = Array.from({ length: 4000 }, (_, n) => `big/${batch}/${n}`);
    await world.answer(put(world.leader, keys));
  }
  await withBacklog(world, ["code"]);
  const { status } = await ask(world, world.leader, ...txn(SET, { Verb: "get-tree", Key: "big/" }));
  expect(status).toBe(413);
  expect([...world.leader.store.scanKeys("old/")].length).toBeGreaterThan(4000);
});

test.for([
  ["a page", ["GET", "/v1/kv/big/?recurse&page-size=1"]],
  ["a get-tree", txn({ Verb: "get-tree", Key: "big/" })],
] as const)("%s omits an expired key that a deletion brings into its reach", LONG, async ([, call]) => {
  const world = await beyondReach();
  const { code, node, store } = world.leader;
  const read = node.read.bind(node);
  vi.spyOn(node, "read").mockImplementationOnce(async (options) => {
    const point = await read(options);
    await code.createHandler(node, store)(new Request("http://127.0.0.1/v1/kv/big/a/?recurse", DELETE));
    return point;
  });
  const { text } = await world.answer(request(world.leader, call));
  expect(text.match(/big\/\w+/g)).toEqual(["big/live"]);
});

test("so does a writing get-tree that follows an unapplied deletion", LONG, async () => {
  const world = await beyondReach();
  const { schema, bytes } = transaction(step("delete-tree", "big/a/0/"));
  void world.leader.node.execute(schema, bytes, REQUEST);
  const result = await send(world, transaction(step("delete", "other"), step("get-tree", "big/")));
  const keys = (result as TransactionResult).rows.map(({ key }) => key);
  expect(keys.filter((key) => !key.startsWith("big/a/"))).toEqual(["big/live"]);
});

/** Returns a cluster with a backlog, in which the expired `big/code` follows more keys than a transaction may read. */
async function beyondReach(): Promise<World> {
  const world = await cluster(["A"]);
  await world.answer(put(world.leader, "big/live"));
  for (const [batch, length] of [600, 4050].entries()) {
    const keys = Array.from({ length }, (_, n) => `big/a/${batch}/${n}`);
    await world.answer(put(world.leader, keys));
  }
  await withBacklog(world, ["big/code"]);
  await ask(world, world.leader, "GET", "/v1/kv/big/live");
  expect(holders(world, "big/code")).toBe("A");
  return world;
}

test("every kind of read works on a disk that has no space even for deletions", async () => {
  const world = await cluster(["A"]);
  const machine = world.leader;
  machine.crash();
  machine.disk = { used: 0, quota: 2 ** 30, free: 2 ** 30 };
  await machine.start();
  await world.answer(put(machine, "live"));
  await world.answer(put(machine, "code/ann", { inMs: 5000 }));
  machine.disk = { ...machine.disk, free: 0 };
  await world.run(6000);
  const read = new EmbeddedNode(machine.node, machine.store).read((one) => [...one.scanKeys("")]);
  expect(await world.answer(new Waiting(read))).toEqual(["live"]);
  for (const [name, call] of Object.entries(READS)) {
    if (/writing|command/.test(name)) continue;
    const { status, text } = await ask(world, machine, ...call);
    expect(status, name).toBeLessThan(500);
    expect(text, name).not.toMatch(/^v$|dg==|\["code/);
  }
  expect((await ask(world, machine, "GET", "/v1/kv/?keys")).text).toMatch(/^\["live"]/);
  expect(holders(world, "code/ann")).toBe("A");
});

test("many reads of one expired key cost one entry, and reads of other keys none", async () => {
  const world = await cluster();
  await expire(world);
  const { lastIndex } = world.leader.raft;
  await ask(world, world.leader, "GET", "/v1/kv/other/?recurse");
  expect(world.leader.raft.lastIndex).toBe(lastIndex);
  const reads = [...world.machines, ...world.machines].map((one) => request(one, READS["a key"]!));
  for (const read of reads) expect((await world.answer(read)).status).toBe(404);
  expect(world.leader.raft.lastIndex).toBe(lastIndex + 1);
});

test("a follower whose clock is ahead expires nothing", async () => {
  const world = await cluster();
  const follower = world.followers[0]!;
  const { index } = await world.answer(put(world.leader, "code", { inMs: 60_000 }));
  follower.wallOffsetMs = HOUR;
  expect((await ask(world, follower, "GET", "/v1/kv/code")).status).toBe(200);
  const read = new EmbeddedNode(follower.node, follower.store).read((store) => store.list("").length);
  expect([await world.answer(new Waiting(read)), world.leader.raft.lastIndex]).toEqual([1, index]);
});

test("a leader that deletes none of the keys does not hold up the read", async () => {
  const world = await cluster();
  await expire(world);
  const { serve } = ExpiredDeletions.prototype;
  vi.spyOn(ExpiredDeletions.prototype, "serve").mockImplementation(function (
    this: ExpiredDeletions,
    keys,
    respond,
  ) {
    expect(keys).toEqual(["code/ann"]);
    serve.call(this, [], respond);
  });
  onTestFinished(() => void vi.restoreAllMocks());
  expect((await ask(world, world.followers[0]!, "GET", "/v1/kv/code/ann")).status).toBe(200);
});

test("Durable Objects that wake after the expiry time omit the key", LONG, async () => {
  for (const id of ["A", "B"]) {
    const world = await objectCluster();
    await world.answer(put(world.machine("A"), "code", { inMs: 5000 }));
    await rest(world);
    for (const machine of world.machines) machine.crash();
    await world.run(10_000);
    for (const machine of world.machines) await machine.start({ quiet: true });
    expect((await ask(world, world.machine(id), "GET", "/v1/kv/code")).status).toBe(404);
  }
});

test(
  "through crashes, no read returns a key that expired before it began, or omits a live one",
  LONG,
  async () => {
    const world = await cluster(["A", "B", "C"], { seed: SEED });
    const random = new Random(SEED, "expired reads");
    const puts: { key: string; atMs: number; done: Waiting<unknown> }[] = [];
    const reads: { began: number; live: typeof puts; prefix: string; answer: Waiting<Answer> }[] = [];
    type Answer = { status: number; text: string; ended: number };
    for (let step = 0; step < 1200; step++) {
      const machine = random.pick(world.machines);
      if (!machine.isUp) {
        if (random.chance(0.1)) await machine.start();
      } else if (random.chance(0.01)) machine.crash();
      else if (random.chance(0.3)) {
        const [key, atMs] = [`k/${random.int(0, 3)}/${step}.`, wallTime(world) + random.int(-50, 600)];
        puts.push({ key, atMs, done: put(machine, key, { atMs }) });
      } else {
        const prefix = random.pick([`k/${random.int(0, 3)}/`, puts.at(-random.int(1, 8))?.key ?? "k/0/"]);
        const query = prefix.endsWith("/") ? random.pick(["?recurse", "?recurse&page-size=500"]) : "";
        const live = puts.filter(
          ({ key, done }) => key.startsWith(prefix) && !done.isPending && !done.isRefused,
        );
        const reply = machine.code.createHandler(
          machine.node,
          machine.store,
        )(new Request(`http://127.0.0.1/v1/kv/${prefix}${query}`));
        const answer = reply.then(async (one) => ({
          status: one.status,
          text: await one.text(),
          ended: wallTime(world),
        }));
        reads.push({ began: wallTime(world), live, prefix, answer: new Waiting(answer) });
      }
      await world.run(random.int(0, 30));
    }
    let shown = 0;
    for (const { began, live, prefix, answer } of reads) {
      if (answer.isPending || answer.value.status >= 500) continue;
      const { text, ended } = answer.value;
      for (const [, expiresAt] of text.matchAll(/"ExpiresAt":(\d+)/g)) {
        expect(Number(expiresAt), `a read of ${prefix}`).toBeGreaterThan(began);
        shown++;
      }
      for (const { key, atMs } of live) if (atMs > ended) expect(text).toContain(`"Key":"${key}"`);
    }
    expect(shown).toBeGreaterThan(50);
  },
);
