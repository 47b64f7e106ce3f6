import { describe, expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import type { Fate } from "../../../support/virtual/world.ts";
import { cluster, isCaughtUp, World } from "../../../support/virtual/world.ts";

const MTU_BYTES = 1450;
const LARGE = `SET large=${"x".repeat(2000)}`;
const isHealthy = (machine: Machine) => machine.node.health().healthy;

function limitRpcs(world: World, senders: readonly Machine[], fate: Fate = "lost"): void {
  world.fate = ({ from, body }) => (senders.includes(from) && body.length > MTU_BYTES ? fate : "arrives");
}

/** Sends a large write to each node every second, and calls `check` ten times per second. */
async function keepWriting(
  world: World,
  nodes: readonly Machine[],
  seconds: number,
  check?: () => void,
): Promise<void> {
  for (let tick = 0; tick < 10 * seconds; tick++) {
    if (tick % 10 === 0) for (const node of nodes) node.execute(LARGE, { timeoutMs: 2000 });
    await world.run(100);
    check?.();
  }
}

describe("a follower whose large RPCs fail", { tags: "long" }, () => {
  test.each<Fate>(["lost", { failure: "broken" }, { reply: { status: 413, body: "" } }])(
    "is unhealthy from five seconds on, until a probe of that size passes: %j",
    async (fate) => {
      const world = await cluster();
      const { leader } = world;
      const [node, other] = world.followers as [Machine, Machine];
      limitRpcs(world, [node], fate);
      await keepWriting(world, [node], 4.9, () => expect(isHealthy(node)).toBe(true));
      await keepWriting(world, [node], 1);
      const reason = expect.stringContaining(
        `receives heartbeats from leader ${leader.id} but cannot forward writes to it`,
      );
      expect(node.node.health()).toEqual({ healthy: false, reason });
      await world.run(3000);
      for (let second = 0; second < 15; second++) {
        await world.answer(node.execute("SET small=1"));
        expect([leader, other, node].map(isHealthy)).toEqual([true, true, false]);
        await world.run(1000);
      }
      world.heal();
      await world.until(() => isHealthy(node), 2500);
      expect(node.node.health()).toEqual({ healthy: true });
    },
  );

  test("stays healthy if the failures are brief and far apart", async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    limitRpcs(world, [node]);
    for (let round = 0; round < 3; round++) {
      await keepWriting(world, [node], 1, () => expect(isHealthy(node)).toBe(true));
      await world.run(8000);
    }
  });

  test("stays healthy if a write of that size passes now and then", async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    for (let round = 0; round < 4; round++) {
      limitRpcs(world, [node]);
      await keepWriting(world, [node], 1, () => expect(isHealthy(node)).toBe(true));
      world.heal();
      await keepWriting(world, [node], 1, () => expect(isHealthy(node)).toBe(true));
    }
  });

  test("stays healthy, and sends no probes, if all members are Durable Objects", async () => {
    const world = new World([..."ABC"]);
    for (const node of world.machines) {
      node.options = { isDurableObject: () => true };
      await node.start();
    }
    await world.until(() => world.machines.every((one) => one.knowsAll && isCaughtUp(world, one)));
    const [node] = world.followers as [Machine];
    let probes = 0;
    world.fate = ({ from, body }) => {
      if (body.includes('"padding"')) probes++;
      return from === node && body.length > MTU_BYTES ? "lost" : "arrives";
    };
    await keepWriting(world, [node], 9, () => expect(isHealthy(node)).toBe(true));
    expect(probes).toBe(0);
  });

  test("is healthy while the leader's own writes are stuck", async () => {
    const world = await cluster();
    const { leader, followers } = world;
    limitRpcs(world, world.machines);
    await keepWriting(world, followers, 12);
    expect([leader, ...followers].map(isHealthy)).toEqual([true, false, false]);
    expect(leader.eventsOf("transfer-started")).toEqual([]);
    await keepWriting(world, world.machines, 3);
    expect([leader, ...followers].map(isHealthy)).toEqual([false, true, true]);
  });
});

test("a follower recovers from an outage of a proxy whose body limit is below its probe's size", {
  tags: "long",
}, async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  let isDown = true;
  world.fate = ({ from, body }) => {
    if (from === node && isDown) return { reply: { status: 502, body: "" } };
    return body.length > 40_000 ? { reply: { status: 413, body: "" } } : "arrives";
  };
  node.execute(`SET large=${"x".repeat(50_000)}`, { timeoutMs: 500 });
  await keepWriting(world, [node], 6);
  expect(isHealthy(node)).toBe(false);
  isDown = false;
  await world.until(() => isHealthy(node), 5000);
});
