import { describe, expect, test } from "vitest";
import { withoutChecksum } from "../../../support/virtual/by-hand.ts";
import type { Machine, Rpc } from "../../../support/virtual/machine.ts";
import type { Fate } from "../../../support/virtual/world.ts";
import { cluster, isCaughtUp, World } from "../../../support/virtual/world.ts";

const BROKEN: Fate = { failure: "broken" };
const isLarge = ({ body }: Rpc): boolean => body.length > 1450;

function writeLarge(leader: Machine, bytes = 2000): void {
  leader.execute(`SET large=${"x".repeat(bytes)}`, { timeoutMs: 2000 });
}

/** Fails the leader's large RPCs to `followers`, and makes it send one. Returns the leader. */
function block(
  world: World,
  { followers = world.followers, fate = "lost" as Fate, bytes = 2000 } = {},
): Machine {
  const { leader } = world;
  world.fate = (rpc, to) =>
    rpc.from === leader && followers.includes(to!) && isLarge(rpc) ? fate : "arrives";
  writeLarge(leader, bytes);
  return leader;
}

async function durableObjects(): Promise<World> {
  const world = new World([..."ABC"]);
  for (const node of world.machines) {
    node.options = { isDurableObject: () => true };
    await node.start();
  }
  await world.until(() => world.machines.every((one) => one.knowsAll && isCaughtUp(world, one)));
  return world;
}

function rewriteRpcs(world: World, change: (rpc: Rpc) => Partial<Rpc>): void {
  world.post = (rpc, settle) => World.prototype.post.call(world, { ...rpc, ...change(rpc) }, settle);
}

async function expectSuccessor(world: World, leader: Machine, withinMs = 8000): Promise<void> {
  const { term } = leader.status;
  await world.until(() => world.leaders.some((one) => one !== leader), withinMs);
  await world.answer(world.leader.execute("SET small=1"), 100);
  expect(world.leader.status.term).toBe(term + 1);
}

async function expectNoTransfer(world: World, leader: Machine, forMs = 9000): Promise<void> {
  await world.run(forMs);
  expect(leader.eventsOf("transfer-started")).toEqual([]);
  expect(leader.leads).toBe(true);
}

describe("a leader whose entries do not arrive hands over", { tags: "long" }, () => {
  test.each<Fate>(["lost", BROKEN])("after five seconds, with a warning: %j", async (fate) => {
    const world = await cluster();
    const leader = block(world, { fate });
    await expectNoTransfer(world, leader, 4990);
    await expectSuccessor(world, leader, 1000);
    expect(leader.eventsOf("notice")).toMatchObject([{ message: expect.stringContaining("MTU") }]);
  });

  test("in time for the largest value", async () => {
    const world = await cluster();
    world.leader.getsReceipts = true;
    await expectSuccessor(world, block(world, { bytes: 1 << 20 }));
  });

  test("to the only follower of four that has the entries, also if another is down", async () => {
    const world = await cluster([..."ABCDE"]);
    const { followers } = world;
    followers.pop()!.crash();
    const reached = followers.pop()!;
    await expectSuccessor(world, block(world, { followers }));
    expect(reached.leads).toBe(true);
  });

  test("to a voter of low priority, which does not hand back", async () => {
    const world = await cluster();
    for (const node of world.followers) {
      node.crash();
      node.options = { electionPriority: "low" };
      await node.start();
      await world.until(() => isCaughtUp(world, node));
    }
    await expectSuccessor(world, block(world));
    await expectNoTransfer(world, world.leader);
  });

  test("every five seconds if no link carries entries, and each leader names the cause", async () => {
    const world = await cluster();
    const tooLarge: Fate = { reply: { status: 413, body: "" } };
    world.fate = ({ body }) => (body.includes('"entries":[{') ? tooLarge : "arrives");
    const write = world.leader.execute("SET x=1", { timeoutMs: 60_000 });
    for (let round = 0; round < 4; round++) {
      const { leader } = world;
      await world.run(4900);
      expect(leader.leads).toBe(true);
      for (const { status } of world.machines) expect(status.raft.writeProblem).toContain("status 413");
      await world.until(() => !leader.leads, 1000);
      await world.until(() => world.leaders.length > 0, 3000);
    }
    const { term } = world.leader.status;
    world.heal();
    await world.answer(write, 1000);
    await world.run(9000);
    expect(world.leader.status).toMatchObject({ term, log: [{ cmd: "SET x=1" }] });
  });

  test("to each voter in turn, and keeps leading if none campaigns", async () => {
    const world = await cluster();
    const { term } = world.leader.status;
    rewriteRpcs(world, ({ body }) => ({ body: withoutChecksum(body).replace('"TimeoutNow"', '"Unknown"') }));
    const leader = block(world);
    await world.run(8000);
    world.heal();
    await world.answer(leader.execute("SET small=1"));
    await world.run(3000);
    const targets = leader.eventsOf("transfer-started").map(({ to }) => to);
    expect(targets.sort()).toEqual(world.followers.map(({ id }) => id));
    expect(leader.status).toMatchObject({ state: "Leader", term });
  });
});

/** Fails the RPCs of `callers` to the leader, whose own RPCs still pass. Returns the leader. */
function closePort(world: World, callers = world.followers, fate: Fate = "lost"): Machine {
  const { leader } = world;
  world.fate = ({ from }, to) => (to === leader && callers.includes(from) ? fate : "arrives");
  return leader;
}

describe("a leader that cannot be called", { tags: "long" }, () => {
  test.each<Fate>(["lost", { failure: "refused" }])("hands over, with one warning: %j", async (fate) => {
    const world = await cluster();
    const ids = world.followers.map(({ id }) => id).sort();
    const leader = closePort(world, world.followers, fate);
    await expectNoTransfer(world, leader, 3000);
    // A default lock outlasts 6.7 s without a renewal.
    await expectSuccessor(world, leader, 2500);
    const message = expect.stringContaining(`unreachable from ${ids.join(", ")}:`);
    expect(leader.eventsOf("notice")).toMatchObject([{ message }]);
    await expectNoTransfer(world, world.leader);
  });

  test("by three voters of five hands over, also if another is down", async () => {
    const world = await cluster([..."ABCDE"]);
    world.followers[0]!.crash();
    await expectSuccessor(world, closePort(world), 9000);
  });

  test.each(["AB", "ABC", "ABCD", "ABCDE"])("by less than a majority stays: %s", async (ids) => {
    const world = await cluster([...ids]);
    await expectNoTransfer(world, closePort(world, world.followers.slice(0, ids.length >> 1)), 12_000);
  });

  test.each([0, 2000])("stays if, after %i ms, its followers can call no other voter either", async (ms) => {
    const world = await cluster();
    const leader = closePort(world);
    await world.run(ms);
    world.fate = ({ from }) => (from === leader ? "arrives" : "lost");
    await expectNoTransfer(world, leader, 12_000);
  });

  test("stays if the probes only wait for it to accept connections", async () => {
    const world = await cluster();
    for (const node of world.followers) node.seesSlowAccepts = true;
    await expectNoTransfer(world, closePort(world), 12_000);
  });

  test("stays while its accept queue overflows, which its followers cannot tell from a firewall", async () => {
    const world = await cluster();
    const leader = closePort(world);
    leader.hasAcceptQueue = true;
    await expectNoTransfer(world, leader, 12_000);
    leader.hasAcceptQueue = false;
    await expectNoTransfer(world, leader, 1500);
    await expectSuccessor(world, leader, 2500);
  });

  test("stays if its slow accepts are recognized only after the first reports", async () => {
    const world = await cluster();
    const leader = closePort(world);
    await world.run(4000);
    for (const node of world.followers) node.seesSlowAccepts = true;
    await expectNoTransfer(world, leader, 12_000);
  });

  test("hands over also if a follower restarts meanwhile", async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    const leader = closePort(world);
    await world.run(3000);
    node.crash();
    await node.start();
    await expectSuccessor(world, leader, 9000);
  });

  test("stays if a probe passes every few seconds", async () => {
    const world = await cluster();
    for (let round = 0; round < 3; round++) {
      const leader = closePort(world, world.followers, BROKEN);
      await world.run(2900);
      world.heal();
      await expectNoTransfer(world, leader, 1200);
    }
  });

  test("stays during a rolling restart in which each follower is slow to reach it", async () => {
    const world = await cluster();
    const { leader } = world;
    for (const node of [...world.followers, ...world.followers]) {
      node.crash();
      closePort(world, [node]);
      await node.start();
      await expectNoTransfer(world, leader, 6000);
    }
  });

  test("stays if it is so overloaded that only every third probe is answered in time", async () => {
    const world = await cluster();
    const { leader } = world;
    const probes = new Map<Machine, number>();
    world.fate = ({ from }, to) => {
      if (to !== leader) return "arrives";
      probes.set(from, (probes.get(from) ?? 0) + 1);
      return { afterMs: probes.get(from)! % 3 === 0 ? 900 : 3000 };
    };
    await expectNoTransfer(world, leader, 20_000);
  });

  test("stays if one of two reporting followers has crashed", async () => {
    const world = await cluster([..."ABCDE"]);
    const [first, second, third] = world.followers as [Machine, Machine, Machine];
    closePort(world, [first, second]);
    await world.run(9000);
    first.crash();
    await expectNoTransfer(world, closePort(world, [second, third]), 12_000);
  });

  test("stays if all members are Durable Objects", async () => {
    const world = await durableObjects();
    const leader = closePort(world);
    for (const node of world.followers) node.execute("SET x=1", { timeoutMs: 12_000 });
    await expectNoTransfer(world, leader, 12_000);
  });
});

describe("a leader stays", { tags: "long" }, () => {
  test.each(["ABC", "ABCDE"])("if its entries reach half of its followers: %s", async (ids) => {
    const world = await cluster([...ids]);
    await expectNoTransfer(world, block(world, { followers: world.followers.slice(ids.length >> 1) }));
  });

  test("if the others are no majority without it", async () => {
    const world = await cluster();
    world.followers[0]!.crash();
    await expectNoTransfer(world, block(world));
  });

  test("if all members are Durable Objects", async () => {
    const world = await durableObjects();
    await expectNoTransfer(world, block(world));
  });

  test("while a slow RPC is in flight, even after failures", async () => {
    const world = await cluster();
    const leader = block(world, { fate: BROKEN });
    await world.run(4000);
    rewriteRpcs(world, () => ({ timeoutMs: 70_000 }));
    world.fate = (rpc) => (isLarge(rpc) ? { afterMs: 65_000 } : "arrives");
    await expectNoTransfer(world, leader);
  });

  test("after a single long timeout", async () => {
    const world = await cluster();
    const leader = block(world, { bytes: 1 << 20 });
    await world.run(1000);
    world.heal();
    await expectNoTransfer(world, leader);
  });

  test("after one failure, long after an RPC timed out whose entries were acknowledged", async () => {
    const world = await cluster();
    const { leader } = world;
    // After a slow sync, a follower sends its acknowledgement in an RPC of its own.
    for (const node of world.followers) node.syncMs = 300;
    world.fate = (rpc) => (isLarge(rpc) ? { afterMs: 0, replyMs: 2000 } : "arrives");
    writeLarge(leader);
    await world.run(6000);
    expect(isCaughtUp(world, leader)).toBe(true);
    block(world, { fate: BROKEN });
    await world.run(50);
    world.heal();
    await expectNoTransfer(world, leader, 1000);
  });

  test("if RPCs fail now and then while the followers' disks hang", async () => {
    const world = await cluster();
    for (const node of world.followers) node.syncMs = 60_000;
    for (let round = 0; round < 3; round++) {
      const leader = block(world, { fate: BROKEN });
      await world.run(2000);
      world.heal();
      await expectNoTransfer(world, leader, 1000);
    }
  });

  test("if a follower's earlier failures came from a crash", async () => {
    const world = await cluster();
    const [crashed, blocked] = world.followers as [Machine, Machine];
    crashed.crash();
    const leader = block(world, { followers: [crashed, blocked], fate: BROKEN });
    await world.run(6000);
    await crashed.start();
    await expectNoTransfer(world, leader, 3000);
  });
});
