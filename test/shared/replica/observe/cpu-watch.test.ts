import { describe, expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import { isCaughtUp, World } from "../../../support/virtual/world.ts";

const ELECTION_TIMEOUT_MS = 500;

async function cluster(ids = ["A", "B", "C"]): Promise<World> {
  const world = new World(ids);
  for (const machine of world.machines) {
    machine.knowsBusyTime = true;
    await machine.start();
  }
  await world.until(() => world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)));
  return world;
}

/** Keeps a machine's event loop busy for `ms`. It then handles what has arrived meanwhile. */
async function stall(world: World, machine: Machine, ms: number): Promise<void> {
  machine.pause();
  await world.run(ms);
  machine.busyMs += ms;
  await machine.resume();
  await world.run(3);
}

const notices = (machine: Machine) => machine.eventsOf("notice").map(({ message }) => message);

test("a node whose event loop is hardly ever idle says so in its log and its health, until that ends", async () => {
  const world = await cluster();
  const [busy, other] = world.followers as [Machine, Machine];
  for (let count = 0; count < 160; count++) await stall(world, busy, 100);
  const warning = expect.stringMatching(
    /node . is short of CPU time: its event loop was busy for 9\d% of the last 5 s/,
  );
  expect(busy.node.health()).toEqual({ healthy: true, warning });
  expect(notices(busy)).toEqual([warning]);
  expect(other.node.health()).toEqual({ healthy: true });
  await world.run(10_500);
  expect(busy.node.health()).toEqual({ healthy: true });
});

test("a node whose busy time is mostly a wait for its disk names the disk, until the CPU is the cause", async () => {
  const world = await cluster();
  const busy = world.followers[0]!;
  const work = async (diskWaitMs: number) => {
    for (let count = 0; count < 110; count++) {
      busy.diskWaitMs += diskWaitMs;
      await stall(world, busy, 100);
    }
  };
  await work(80);
  const warning = expect.stringMatching(
    /the disk of node . is slow: writes blocked its event loop for 7\d% of the last 5 s; reduce the load, or use a faster disk$/,
  );
  expect(busy.node.health()).toEqual({ healthy: true, warning });
  expect(notices(busy)).toEqual([warning]);
  await work(40);
  expect(busy.node.health()).toEqual({ healthy: true, warning: expect.stringContaining("more CPU") });
});

test("a node that is busy for half of the time gives no warning", async () => {
  const world = await cluster(["A"]);
  for (let count = 0; count < 60; count++, await world.run(100)) await stall(world, world.leader, 100);
  expect(notices(world.leader)).toEqual([]);
});

describe("a leader that has had long turns", () => {
  test("keeps leading through a turn that is longer than the election timeout", async () => {
    const world = await cluster();
    const { leader } = world;
    const { term } = leader.status;
    for (const ms of [300, 1200, 1800]) await stall(world, leader, ms);
    await world.run(2000);
    expect(leader.status).toMatchObject({ state: "Leader", term });
  });

  test("reports the age of its contact with the majority, once that may have replaced it", async () => {
    const world = await cluster();
    const { leader } = world;
    await world.run(300);
    expect(leader.node.leaderContactMs()).toBe(0);
    world.isolate(leader);
    await stall(world, leader, 450);
    await world.run(2 * ELECTION_TIMEOUT_MS);
    expect(leader.leads).toBe(true);
    expect(leader.node.leaderContactMs()).toBeGreaterThan(2 * ELECTION_TIMEOUT_MS);
  });

  test("keeps leading while its followers have such turns too", async () => {
    const world = await cluster();
    const { leader, followers } = world;
    const { term } = leader.status;
    await stall(world, leader, 300);
    await world.run(200);
    followers[0]!.pause();
    await stall(world, followers[1]!, 1000);
    expect(leader.status).toMatchObject({ state: "Leader", term });
  });

  test.for([
    ["within ten election timeouts", 0, 10],
    ["as fast as ever ten seconds later", 10_500, 2.5],
  ] as const)("and then hangs is replaced %s", async ([, laterMs, timeouts]) => {
    const world = await cluster();
    const { leader, followers } = world;
    for (const ms of [300, 1200, 1800]) await stall(world, leader, ms);
    await world.run(laterMs);
    leader.pause();
    await world.run(timeouts * ELECTION_TIMEOUT_MS);
    expect(followers.some(({ leads }) => leads)).toBe(true);
  });
});

describe("a sync", () => {
  test.for([600, 6000])("that ends during a turn of %i ms is not held against the disk", async (ms) => {
    const world = await cluster(["A"]);
    const { leader } = world;
    const { term } = leader.status;
    leader.syncMs = ms + 2;
    const write = leader.execute("SET x=1", { timeoutMs: 60_000 });
    await world.run(1);
    await stall(world, leader, ms);
    await world.answer(write);
    expect(leader.status).toMatchObject({ state: "Leader", term });
    expect(JSON.stringify([notices(leader), leader.node.health()])).not.toContain("disk");
    const buckets = leader.node.metricFamilies().find(({ name }) => name === "sync_duration_seconds")!;
    expect(buckets.samples.find(({ suffix }) => suffix === "_sum")!.value).toBeLessThan(0.25);
  });

  /** Returns how long a leader whose disk hangs keeps leading, if its turns take `turnMs`. */
  async function leadsFor(turnMs: number): Promise<number> {
    const world = await cluster();
    const { leader } = world;
    if (turnMs > 300) await stall(world, leader, 300);
    leader.storage.stall();
    leader.execute("SET x=1");
    const startedAt = world.now;
    await world.run(1);
    for (let count = 0; count < 1000 && leader.leads; count++) await stall(world, leader, turnMs);
    expect(JSON.stringify(leader.node.health())).toContain("disk");
    return world.now - startedAt;
  }

  test("that hangs ends leadership as fast under a load of short turns as without one", async () => {
    expect(await leadsFor(20)).toBeLessThan((await leadsFor(0)) + 100);
  });

  test.for([300, 900])(
    "that hangs beside turns of %i ms ends leadership within ten election timeouts",
    async (ms) => {
      expect(await leadsFor(ms)).toBeLessThan(10 * ELECTION_TIMEOUT_MS);
    },
  );

  test("that hangs on a disk that was already slow ends leadership within ten election timeouts", async () => {
    const world = await cluster();
    for (const machine of world.machines) machine.syncMs = 600;
    for (let count = 0; count < 4; count++)
      await world.answer(world.machine("A").execute("SET x=1", { timeoutMs: 60_000 }));
    await world.run(3000);
    const { leader } = world;
    leader.storage.stall();
    leader.execute("SET x=2");
    const startedAt = world.now;
    await world.run(1);
    for (let count = 0; count < 100 && leader.leads; count++) await stall(world, leader, 400);
    expect(world.now - startedAt).toBeLessThan(10 * ELECTION_TIMEOUT_MS);
  });

  test("of three steps, as in a checkpoint, may need three long turns", async () => {
    const world = await cluster(["A"]);
    const { leader } = world;
    leader.syncMs = 3 * 1103 - 1;
    const write = leader.execute("SET x=1", { timeoutMs: 60_000 });
    await world.run(1);
    for (let count = 0; count < 3; count++) await stall(world, leader, 1100);
    await world.answer(write);
    expect(JSON.stringify([leader.events, leader.node.health()])).not.toMatch(/disk|storage-stalled/);
  });
});
