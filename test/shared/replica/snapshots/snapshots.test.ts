import { expect, test } from "vitest";
import { createIdempotencyKey } from "../../../../shared/protocol/idempotency-key.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { compaction, write } from "../../../support/virtual/short-logs.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster, isCaughtUp, World } from "../../../support/virtual/world.ts";

/** Tests log compaction, and the snapshots that a follower gets in place of compacted entries. */

const logStart = ({ storage }: Machine): number => {
  const [row] = storage.sql
    .exec<{ value: string }>("SELECT value FROM meta WHERE key = 'logStart'")
    .toArray();
  return row === undefined ? 0 : (JSON.parse(row.value) as { index: number }).index;
};
const isStarting = ({ node }: Machine): boolean =>
  JSON.stringify(node.health()).includes("starting from a snapshot");
const dump = ({ store }: Machine): unknown[] => [...store.dump()];

/** Returns a cluster and a follower that was down until all other nodes had compacted the entries that it lacks. */
async function withOneLeftBehind(): Promise<[World, Machine]> {
  const world = await cluster(["A", "B", "C"], { compaction });
  await write(world, 5);
  const [away] = world.followers as [Machine];
  away.crash();
  await write(world, 100);
  await world.run(2 * compaction.followerPatienceMs);
  await write(world, 100);
  await world.until(() => world.machines.every((one) => !one.isUp || logStart(one) > 100));
  return [world, away];
}

test("a node restarts with all its keys after its log was compacted", { tags: "long" }, async () => {
  const world = await cluster(["A", "B", "C"], { compaction });
  await write(world, 200);
  await world.until(() => world.machines.every((one) => logStart(one) > 100 && isCaughtUp(world, one)));
  const { leader } = world;
  const before = dump(leader);
  expect(before).toHaveLength(10);
  expect(leader.rows.length).toBeLessThan(80);
  expect(leader.status.commitIndex).toBe(199);
  expect(leader.status.log.at(-1)).toEqual({ term: leader.status.term, cmd: "SET k9=199" });
  for (const machine of world.machines) machine.crash();
  for (const machine of world.machines) await machine.start();
  await world.until(() => world.leaders.length === 1 && isCaughtUp(world, world.leader));
  expect(dump(world.leader)).toEqual(before);
  expect(world.leader.status.commitIndex).toBe(199);
});

test("a follower that lacks compacted entries gets a snapshot while clients write", {
  tags: "long",
}, async () => {
  const [world, away] = await withOneLeftBehind();
  await away.start();
  await world.until(() => away.eventsOf("snapshot-begun").length > 0);
  for (let n = 0; n < 20; n++) await world.answer(world.leader.execute(`SET during=${n}`));
  await world.until(() => away.eventsOf("snapshot-taken").length > 0);
  await world.until(() => isCaughtUp(world, away));
  expect(dump(away)).toEqual(dump(world.leader));
  expect(away.fatal).toBeNull();
  away.crash();
  await away.start();
  await world.until(() => isCaughtUp(world, away));
  expect(dump(away)).toEqual(dump(world.leader));
});

test("a follower with a nearly full file system postpones its snapshot until there is space", {
  tags: "long",
}, async () => {
  const [world, away] = await withOneLeftBehind();
  away.disk = { used: 1e9, quota: 10e9, free: 1e6 };
  await away.start();
  await world.until(() => away.eventsOf("snapshot-begun").length > 0);
  await world.run(30_000);
  expect(away.eventsOf("snapshot-taken")).toEqual([]);
  away.disk = { ...away.disk, free: 1e9 };
  await world.until(() => isStarting(away));
  const { turns } = away;
  await world.until(() => away.eventsOf("snapshot-taken").length > 0);
  // Installing the snapshot did not block the process: other loop turns ran meanwhile.
  expect(away.turns).toBeGreaterThan(turns);
  await world.until(() => isCaughtUp(world, away));
});

test("while a node starts from a snapshot it refuses clients with a reason, and can be stopped", {
  tags: "long",
}, async () => {
  const [world, away] = await withOneLeftBehind();
  await away.start();
  await world.until(() => away.eventsOf("snapshot-begun").length > 0);
  const waiting = new Waiting(away.node.wait((wake) => away.store.onChange("k1", wake), { waitMs: 60_000 }));

  const { log } = away.node.lazyStatus(100);
  const [list, unread] = [away.store.scan(""), away.store.scan("")];
  list.next();
  await world.until(() => isStarting(away));
  expect(waiting.isPending).toBe(false);
  expect(waiting.error).toMatchObject({ status: 503 });
  for (const open of [list, unread])
    expect(() => [...open]).toThrow(expect.objectContaining({ code: "starting", status: 503 }));
  for (const refused of [away.execute("SET x=1"), away.read()]) {
    await expect(world.answer<unknown>(refused)).rejects.toMatchObject({
      status: 503,
      details: { outcome: "none" },
    });
  }
  expect(() => [...log]).toThrow(expect.objectContaining({ code: "log-changed", status: 503 }));
  expect(away.node.status(0).node).toBe(away.id);
  expect(away.node.metrics()).not.toEqual([]);
  const starts = () => away.storage.sql.exec("SELECT boot FROM raft_runs").toArray().length;
  const before = starts();
  await world.answer(new Waiting(away.node.stop()));
  await world.run(1000);
  expect(starts()).toBe(before);
  expect(away.fatal).toBeNull();
  away.crash();
  await away.start();
  await world.until(() => isCaughtUp(world, away));
  expect(dump(away)).toEqual(dump(world.leader));
});

/** Transfers a snapshot of 4 MB over a link that takes 20 ms. Returns the times between the requests for its parts. */
async function gapsBetweenParts(
  client: (leader: Machine, part: number, follower: Machine) => unknown,
): Promise<number[]> {
  const [world, away] = await withOneLeftBehind();
  for (let n = 0; n < 20; n++)
    await world.answer(world.leader.execute(`SET large${n}=${"v".repeat(200_000)}`));
  const follower = world.machines.find((one) => one !== world.leader && one !== away)!;
  const askedAt: number[] = [];
  world.fate = ({ body }) => {
    if (!body.includes("SnapshotRequest")) return "arrives";
    const part = askedAt.push(world.now);
    world.scheduler.after(1, () => client(world.leader, part, follower));
    return { afterMs: 20 };
  };
  await away.start();
  away.syncMs = 5;
  await world.until(() => away.eventsOf("snapshot-taken").length > 0 && isCaughtUp(world, away));
  expect(dump(away)).toEqual(dump(world.leader));
  expect(askedAt.length).toBeGreaterThan(15);
  return askedAt.slice(1).map((at, before) => at - askedAt[before]!);
}

test.each([
  ["write", (leader: Machine) => leader.execute("SET x=1")],
  ["read", (leader: Machine) => leader.read()],
  ["read at another follower", (_: Machine, __: number, follower: Machine) => follower.read()],
])(
  "while clients %s, a follower pauses between snapshot parts, and continues without waiting for a heartbeat",
  { tags: "long" },
  async (_, client) => {
    // The leader notices its clients between the first two requests.
    const gaps = (await gapsBetweenParts(client)).slice(1);
    expect(Math.min(...gaps)).toBeGreaterThan(35);
    expect(Math.max(...gaps)).toBeLessThan(60);
  },
);

test("without clients, a follower waits neither for a pause nor for its disk between snapshot parts", {
  tags: "long",
}, async () => {
  expect(Math.max(...(await gapsBetweenParts(() => {})))).toBeLessThan(23);
});

test("the pauses between snapshot parts begin with a client's write, and end soon after it", {
  tags: "long",
}, async () => {
  const gaps = await gapsBetweenParts((leader, part) => part === 6 && leader.execute("SET x=1"));
  expect(gaps.map((ms) => (ms > 35 ? "p" : "-")).join("")).toMatch(/^-{5}p{5,7}-+$/);
});

test("while a node starts from a snapshot it refuses a retry whose idempotency key it has dropped from memory", {
  tags: "long",
}, async () => {
  const world = new World(["A", "B", "C"], { compaction, limits: { quiesceAfterMs: 1000 } });
  for (const machine of world.machines) {
    machine.options = { dropsCachesWhenQuiesced: true };
    await machine.start();
  }
  await world.until(() => world.machines.every((one) => one.knowsAll && isCaughtUp(world, one)));
  const calls = Array.from({ length: 200 }, () => createIdempotencyKey(1_700_000_060_000));
  for (const call of calls) await world.answer(world.leader.execute("SET x=1", { call }));
  await world.until(() => world.machines.every(({ node }) => node.isQuiesced));
  const away = world.followers[0]!;
  world.isolate(away);
  // The calls expire, so the snapshot lacks their rows.
  await world.run(70_000);
  for (let round = 0; round < 3; round++) {
    await write(world, 100);
    await world.run(2 * compaction.followerPatienceMs);
  }
  world.heal();
  await write(world, 1);
  await world.until(() => isStarting(away));
  for (const retry of calls.map((call) => away.execute("SET x=1", { call })))
    await expect(world.answer(retry)).rejects.toMatchObject({ code: "stopping", status: 503 });
});
