import { describe, expect, test } from "vitest";
import { RollbackDetector } from "../../../../shared/membership/identity/rollback-detector.ts";
import { bodyOf, exchangeAs } from "../../../support/virtual/by-hand.ts";
import { introduction } from "../../../support/virtual/directory.ts";
import { Machine } from "../../../support/virtual/machine.ts";
import { join, untilVoters } from "../../../support/virtual/members.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster, isCaughtUp } from "../../../support/virtual/world.ts";

/** Tests that a data directory that was rolled back or runs twice is distinguished from one that was merely restarted. */

async function write(world: World, count = 1): Promise<void> {
  for (let i = 0; i < count; i++) await world.answer(world.leader.execute(`SET x=${i}`));
}

async function restart(world: World, machine: Machine): Promise<void> {
  machine.crash();
  await machine.start();
  await world.until(() => machine.status.leader !== null);
}

/** Asserts that the node is excluded, that it and its peers report the reason, and that the cluster continues without it. */
async function expectOut(
  world: World,
  copy: Machine,
  others: readonly Machine[],
  code: "older-copy" | "runs-twice",
): Promise<void> {
  const isRefused = (machine: Machine) =>
    machine.eventsOf("refused").some((refusal) => refusal.code === code);
  await world.until(() => isRefused(copy) && others.some(isRefused));
  const { term } = copy.status;
  copy.events = [];
  await world.run(5000);
  const reason = expect.stringContaining(code === "older-copy" ? "older copy" : "runs twice");
  expect(copy.raft.problem).toEqual(reason);
  expect(copy.node.health()).toEqual({ healthy: false, reason });
  expect(copy.status).toMatchObject({ term, leader: null });
  expect(copy.events.map(({ type }) => type)).not.toContain("vote-granted");
  await write(world);
}

describe("a node that restarts from an older copy of its data directory", () => {
  test("an older copy of a data directory is excluded if the node has restarted since the copy was made", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    node.crash();
    const copy = node.storage.copy();
    await node.start();
    await world.until(() => node.status.leader !== null);
    for (let i = 0; i < 2; i++) await restart(world, node);
    node.crash();
    node.storage = copy;
    await node.start();
    await expectOut(world, node, world.followers, "older-copy");
    // The exclusion is permanent: it holds after a restart, even if no peer is reachable to reject the node.
    world.isolate(node);
    node.crash();
    await node.start();
    expect(node.node.health()).toMatchObject({
      healthy: false,
      reason: expect.stringContaining("older copy"),
    });
  });

  test.each(["follower", "leader"])(
    "an older copy of a data directory is excluded if it was made while the node ran as %s",
    async (role) => {
      const world = await cluster();
      const node = role === "leader" ? world.leader : (world.followers[0] as Machine);
      const others = world.machines.filter((one) => one !== node);
      const copy = node.storage.copy();
      await write(world, 5);
      await world.run(1500);
      node.crash();
      await world.until(() => others.some((one) => one.leads));
      node.storage = copy;
      await node.start();
      await expectOut(world, node, others, "older-copy");
    },
  );

  test("an older copy of a data directory is excluded if it lacks entries that the node has just acknowledged", async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    await world.run(1500);
    const copy = node.storage.copy();
    await write(world, 5);
    node.crash();
    node.storage = copy;
    await node.start();
    await expectOut(world, node, world.followers, "older-copy");
  });

  test("an older copy of a data directory is excluded even after all nodes have restarted", async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    const copy = node.storage.copy();
    await write(world, 5);
    await world.run(1500);
    for (const machine of world.machines) await world.answer(new Waiting(machine.node.stop()));
    for (const machine of world.machines) machine.crash();
    node.storage = copy;
    for (const machine of world.machines) await machine.start();
    const others = world.machines.filter((one) => one !== node);
    await world.until(() => others.some((one) => one.leads));
    await expectOut(world, node, others, "older-copy");
  });
});

describe("elections with a rolled-back node after a power failure", () => {
  /**
   * Asserts that a write survives which the leader and `node` hold but `other` lacks. All nodes lose power, and `node`
   * restarts from the older `copy`.
   */
  async function expectKept(
    world: World,
    node: Machine,
    other: Machine,
    copy: Machine["storage"],
  ): Promise<void> {
    const { leader } = world;
    other.crash();
    await world.answer(leader.execute("SET kept=1"));
    for (const machine of [leader, node]) machine.crash();
    node.storage = copy;
    for (const machine of [node, other]) await machine.start();
    await world.run(10_000);
    expect(world.leaders).toEqual([]);
    expect(node.raft.problem).toContain("older copy");
    await leader.start();
    await world.until(() => isCaughtUp(world, other));
    expect(other.log).toContain("SET kept=1");
  }

  test.each([false, true])(
    "a follower that saw a node restart forms no majority with that node's older data (neither is an initial member: %s)",
    async (haveJoined) => {
      const world = await cluster(haveJoined ? ["A"] : ["A", "B", "C"]);
      if (haveJoined) for (const id of ["B", "C"]) await join(world, id, "A");
      await untilVoters(world, "A", "B", "C");
      const [node, other] = world.followers as [Machine, Machine];
      await world.run(3000);
      const copy = node.storage.copy();
      await restart(world, node);
      await world.run(100);
      await expectKept(world, node, other, copy);
    },
  );

  test("a follower forms no majority with a node's older data directory, even if it missed that node's last restart", async () => {
    const world = await cluster(["A"]);
    const [node, other] = [await join(world, "B", "A"), await join(world, "C", "A")];
    await untilVoters(world, "A", "B", "C");
    await world.run(3000);
    const copy = node.storage.copy();
    other.crash();
    await restart(world, node);
    await restart(world, other);
    await world.run(100);
    await expectKept(world, node, other, copy);
  });

  test("a follower forms no majority with a rolled-back node if the leader had told it how long that node's log was", async () => {
    const world = await cluster();
    const [node, other] = world.followers as [Machine, Machine];
    await world.run(3000);
    const copy = node.storage.copy();
    world.fate = ({ body }, to) => (to === other && body.includes('"entries":[{') ? "lost" : "arrives");
    await write(world, 5);
    await world.run(4000);
    await world.answer(new Waiting(other.node.stop()));
    world.heal();
    await expectKept(world, node, other, copy);
  });
});

describe("a follower that lost an entry which it had acknowledged", () => {
  async function lostEntry(): Promise<{ world: World; leader: Machine; node: Machine }> {
    const world = await cluster(["A", "B", "C", "D", "E"]);
    const { leader } = world;
    const [node] = world.followers as [Machine];
    const copy = node.storage.copy();
    world.fate = ({ body }, to) => (to !== node && body.includes('"entries":[{') ? "lost" : "arrives");
    leader.execute("SET x=1");
    const { lastIndex } = leader.raft;
    await world.until(() => leader.raft.peers.some(({ matchIndex }) => matchIndex === lastIndex + 1));
    node.crash();
    node.storage = copy;
    await node.start();
    await world.until(() => leader.eventsOf("follower-lost-entries").length > 0);
    expect(leader.raft.commitIndex).toBeLessThan(leader.raft.lastIndex);
    return { world, leader, node };
  }

  test("a follower that lost an acknowledged entry is excluded as soon as the entry commits", async () => {
    const { world, leader, node } = await lostEntry();
    world.heal();
    await expectOut(world, node, [leader], "older-copy");
  });

  test("a follower that lost an acknowledged entry stays in the cluster if that entry was overwritten", async () => {
    const { world, leader, node } = await lostEntry();
    world.isolate(leader, node);
    await world.until(() => world.leaders.some((one) => one !== leader));
    world.heal();
    await world.until(() => leader.status.leader !== null);
    // Restart the old leader, so that it discovers its peers again and sends them what it has recorded about them.
    await restart(world, leader);
    await world.run(2000);
    expect(node.node.health()).toEqual({ healthy: true });
  });
});

describe("returning to the newest data directory", () => {
  async function putBack(world: World, node: Machine, newest: Machine["storage"]): Promise<void> {
    await world.until(() => /older copy/.test(node.raft.problem ?? ""));
    await world.run(2000);
    node.crash();
    node.storage = newest;
    await node.start();
    await write(world);
    await world.until(() => world.machines.every((machine) => isCaughtUp(world, machine)));
    for (const machine of world.machines) expect(machine.raft.problem).toBe(null);
  }

  test("the newest data directory is accepted again after an older copy was detected by its missing entries", async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    await world.run(1500);
    const copy = node.storage.copy();
    await write(world, 5);
    node.crash();
    const newest = node.storage;
    node.storage = copy;
    await node.start();
    await putBack(world, node, newest);
  });

  test("a node can return to its newest data directory even if one peer had accepted an older copy meanwhile", async () => {
    const world = await cluster();
    const { leader } = world;
    const [node, other] = world.followers as [Machine, Machine];
    const copy = node.storage.copy();
    other.crash();
    await restart(world, node);
    node.crash();
    const newest = node.storage;
    node.storage = copy;
    world.part(leader, node);
    await other.start();
    await node.start();
    await world.run(2000);
    world.heal();
    await putBack(world, node, newest);
  });
});

describe("a copy that runs beside the original", () => {
  test.each([
    ["before the original was started again", false, "older-copy"],
    ["while the original ran", true, "runs-twice"],
  ] as const)(
    "a data directory copy that was made %s is excluded, and the original node keeps running",
    async (_when, isAlive, code) => {
      const world = await cluster();
      const [node] = world.followers as [Machine];
      const others = world.machines.filter((one) => one !== node);
      const twin = world.add(
        node.id,
        others.map(({ id }) => id),
        "http://twin.example",
      );
      if (!isAlive) node.crash();
      twin.copyDiskOf(node);
      if (!isAlive) await node.start();
      await world.until(() => node.status.leader !== null);
      await twin.start();
      await expectOut(world, twin, others, code);
      expect(node.node.health()).toEqual({ healthy: true });
      // Crash the other follower, so that the next write needs the original node's acknowledgement.
      others.find((one) => !one.leads)?.crash();
      await write(world);
    },
  );
});

test("a restarted node is rejected while its previous process still responds, and accepted afterwards", async () => {
  const world = await cluster();
  const [earlier, other] = world.followers as [Machine, Machine];
  const node = new Machine(world, earlier.id, earlier.peers, earlier.timings);
  node.copyDiskOf(earlier);
  await node.start();
  const { leader } = world;
  await world.until(() => leader.eventsOf("refused").some(({ code }) => code === "runs-twice"));
  earlier.crash();
  world.machines.splice(world.machines.indexOf(earlier), 1, node);
  await world.until(() => leader.raft.problem === null && node.raft.problem === null);
  // Crash the other follower, so that the next write needs the restarted node's acknowledgement.
  other.crash();
  await write(world);
});

test("an ordinary restart is never mistaken for an older data directory, whichever peers were down meanwhile", {
  tags: "long",
}, async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  other.crash();
  for (let i = 0; i < 5; i++) {
    await restart(world, node);
    await write(world);
  }
  await other.start();
  await restart(world, world.leader);
  await world.until(() => world.machines.every(({ status }) => status.leader !== null));
  await write(world, 2);
  await world.run(2000);
  for (const machine of world.machines) {
    expect(machine.node.health()).toEqual({ healthy: true });
    expect(machine.raft.problem).toBe(null);
    expect(machine.eventsOf("refused")).toEqual([]);
  }
});

test("a late RPC from before its sender's restart is ignored, and is not reported as a problem", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  await restart(world, node);
  const hello = exchangeAs(world.leader, node, []);
  await world.answer(hello);
  const { run } = bodyOf(hello);
  for (let i = 0; i < 2; i++) await restart(world, node);
  const term = other.status.term + 5;
  const vote = { type: "RequestVote", term, candidateId: node.id, lastLogIndex: 99, lastLogTerm: term - 1 };
  const reply = exchangeAs(node, other, [vote], { run });
  expect((await world.answer(reply)).status).toBe(503);
  expect(other.status.term).toBeLessThan(term);
  expect([...node.eventsOf("refused"), ...other.eventsOf("refused")]).toEqual([]);
});

test("a node keeps its committed entries and reports the problem if a majority has lost them", {
  tags: "long",
}, async () => {
  const world = await cluster();
  const { leader } = world;
  const [copied, other] = world.followers as [Machine, Machine];
  const copy = copied.storage.copy();
  other.crash();
  // The value is large enough to make the applied state be flushed at once.
  await world.answer(leader.execute(`SET big=${"x".repeat(300_000)}`));
  await write(world, 2);
  const { log } = leader;
  leader.crash();
  copied.crash();
  copied.storage = copy;
  for (const machine of [copied, other]) await machine.start();
  await world.until(() => copied.leads || other.leads);
  await write(world);
  await leader.start();
  await world.until(() => leader.raft.problem?.includes("contradicts") === true);
  expect(leader.node.health()).toEqual({ healthy: false, reason: leader.raft.problem });
  expect(leader.eventsOf("committed-contradicted")).toHaveLength(1);
  expect(leader.log).toEqual(log);
});

test("a member that reuses the id of a quarantined one does not inherit its quarantine", () => {
  const peerRecords = { stores: new Map(), out: new Set(["B"]), problem: null };
  const detector = new RollbackDetector({ id: "A", peerRecords, turns: { schedule() {} } } as never);
  detector.recordAnswer(introduction("B", { run: "first", generation: 1 }), {});
  expect(detector.isQuarantined("B")).toBe(false);
});
