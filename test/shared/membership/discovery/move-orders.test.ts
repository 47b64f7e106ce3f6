import { describe, expect, test } from "vitest";
import { PeerRecords } from "../../../../shared/storage/peer-records.ts";
import { Random } from "../../../../sim/random.ts";
import { seeds } from "../../../support/seed.ts";
import { withoutChecksum } from "../../../support/virtual/by-hand.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { MovingCluster } from "./moving-cluster.ts";

async function expectFailover(cluster: MovingCluster): Promise<void> {
  const { world } = cluster;
  world.leader.crash();
  await cluster.settle();
  for (const machine of world.machines) if (machine.isUp) await world.answer(machine.execute("SET x=1"));
}

type Steps = (cluster: MovingCluster, one: Machine, other: Machine) => Promise<void>;

const ORDERS: Record<string, Steps> = {
  "a follower moves": (cluster, one) => cluster.move(one),
  "the leader moves": (cluster) => cluster.move(cluster.world.leader),
  "both followers move at once": (cluster, one, other) => cluster.move(one, other),
  "the leader moves, and so does a follower that missed that": async (cluster, one, other) => {
    const { world } = cluster;
    const { leader } = world;
    // Only the leader stores this entry, so only it can be elected again.
    for (const follower of [one, other]) follower.crash();
    leader.execute("SET x=0");
    await world.run(20);
    await cluster.move(leader);
    await other.start();
    await cluster.settle();
    await cluster.move(one);
  },
  "a follower moves while the other is down": async (cluster, one, other) => {
    other.crash();
    await cluster.move(one);
    await cluster.settle();
    await other.start();
  },
  "a follower moves, and then the other restarts": async (cluster, one, other) => {
    await cluster.move(one);
    await cluster.connect();
    await cluster.restart(other);
  },
};

describe.each([true, false])("with ids in the peer list: %s", (listsIds) => {
  test.each(Object.entries(ORDERS))("a healthy cluster survives its leader after %s", async (_, steps) => {
    const cluster = await MovingCluster.start({ listsIds });
    await steps(cluster, ...(cluster.world.followers as [Machine, Machine]));
    await cluster.settle();
    await expectFailover(cluster);
  });

  test("a follower finds a moved follower before any election", async () => {
    const cluster = await MovingCluster.start({ listsIds });
    const { world } = cluster;
    const { term } = world.leader.status;
    await cluster.move(world.followers[0]!);
    await cluster.connect();
    expect(world.leader.status.term).toBe(term);
  });

  test("a follower that restarts remembers a move that a proxy hides from the leader", async () => {
    const cluster = await MovingCluster.start({ listsIds, hasProxy: () => true });
    const { world } = cluster;
    const [moved, other] = world.followers as [Machine, Machine];
    await cluster.move(moved);
    cluster.proxies.find(({ from, to }) => from === world.leader && to === moved)!.target = moved.address;
    await world.run(50);
    await cluster.restart(other);
    await cluster.connect();
    await expectFailover(cluster);
  });

  test.each([true, false])(
    "two followers find each other if proxies hide both moves from the leader (URLs announced: %s)",
    async (advertises) => {
      const cluster = await MovingCluster.start({ listsIds, advertises, hasProxy: () => true });
      const { leader, followers } = cluster.world;
      await cluster.move(...followers);
      for (const proxy of cluster.proxies) if (proxy.from === leader) proxy.target = proxy.to.address;
      await cluster.settle();
      await expectFailover(cluster);
    },
  );

  test("followers do not dial around their proxies after the leader's gateway is retired", async () => {
    const retired = new Set<Machine>();
    const cluster = await MovingCluster.start({
      listsIds,
      hasProxy: () => true,
      hidesSourcesFrom: (to) => !retired.has(to),
    });
    const { world } = cluster;
    const { leader, followers } = world;
    retired.add(leader);
    await cluster.restart(...followers);
    await cluster.settle();
    await world.run(300);
    for (const proxy of cluster.proxies) proxy.isUp = proxy.from === leader || proxy.to === leader;
    await cluster.restart(followers[0]!);
    await world.run(4000);
    expect([...cluster.bypasses]).toEqual([]);
  });

  test("a node that restarts while its proxies are down does not dial around them", async () => {
    const cluster = await MovingCluster.start({ listsIds, hasProxy: () => true });
    const { world } = cluster;
    for (const proxy of cluster.proxies) proxy.isUp = proxy.from !== world.followers[0];
    await cluster.restart(...world.machines);
    await world.run(4000);
    expect([...cluster.bypasses]).toEqual([]);
  });
});

test("an announcement replaces a listed address that works for a peer, but has never worked for this node", async () => {
  const cluster = await MovingCluster.start({ listsIds: true, hasProxy: () => true });
  const { world } = cluster;
  const { leader } = world;
  const [node, peer] = world.followers as [Machine, Machine];
  const { address } = cluster.proxies.find(({ from, to }) => from === peer && to === leader)!;
  world.fate = (rpc) => (rpc.from === node && rpc.address === address ? { failure: "refused" } : "arrives");
  node.crash();
  // Releases up to 0.7 store no contacts.
  const records = PeerRecords.open(node.storage);
  records.contacts.clear();
  node.storage.transactionSync(() => records.save());
  node.options = {
    peers: node.options.peers!.map((one) => (one.id === leader.id ? { ...one, address } : one)),
  };
  await node.start();
  await cluster.settle();
  await world.answer(node.execute("SET x=1"));
  expect(node.raft.peers.find(({ id }) => id === leader.id)?.address).toBe(leader.address);
});

test("a moved member is found after a restart, although another member had its listed address for a while", async () => {
  const cluster = await MovingCluster.start({ listsIds: true });
  const { world } = cluster;
  const { leader } = world;
  const [moved, node] = world.followers as [Machine, Machine];
  const { address } = moved;
  await cluster.move(moved);
  await world.run(3000);
  leader.address = address;
  await cluster.restart(leader, node);
  await world.run(3000);
  await cluster.move(leader);
  await world.run(3000);
  await cluster.restart(node);
  await cluster.connect();
  await expectFailover(cluster);
});

test("only a member's own data directory is told where other members have moved", async () => {
  const cluster = await MovingCluster.start({ listsIds: true });
  const { world } = cluster;
  const { leader, followers } = world;
  let request = {};
  world.fate = ({ body }, to) => {
    if (to === leader) request = JSON.parse(withoutChecksum(body));
    return "arrives";
  };
  await cluster.move(...followers);
  await cluster.settle();
  const replyTo = async (differences: object) =>
    (await leader.receive(JSON.stringify({ ...request, messages: [], ...differences })))?.body;
  expect(await replyTo({})).toContain("sightings");
  for (const stranger of [
    { clusterId: "another" },
    { clusterId: null, storeId: "another" },
    { clusterId: null, storeId: "another", id: "X" },
    ...followers.map(({ id }) => ({ clusterId: null, storeId: "another", id, joins: { replaces: id } })),
  ])
    expect(await replyTo(stranger)).not.toContain("sightings");
});

test("a source address that differs between links is not taken for a move", async () => {
  const cluster = await MovingCluster.start({
    listsIds: true,
    hasProxy: () => true,
    hidesSourcesFrom: ({ id }) => id === "A",
  });
  for (const proxy of cluster.proxies) proxy.isUp = proxy.from.id === "B" || proxy.to.id === "B";
  await cluster.move(cluster.world.machine("A"));
  await cluster.world.run(3000);
  expect([...cluster.bypasses]).toEqual([]);
});

test.each(seeds(12))(
  "after moves, proxy outages and restarts in random order, all members are connected (seed %i)",
  { tags: "long" },
  async (seed) => {
    const random = new Random(seed, "moves");
    const proxyShare = random.pick([0, 0.4, 1]);
    const cluster = await MovingCluster.start({
      seed,
      size: random.pick([3, 3, 5]),
      listsIds: random.chance(0.5),
      advertises: random.chance(0.3),
      hasProxy: () => random.chance(proxyShare),
    });
    const { world, proxies } = cluster;
    const some = (machines: readonly Machine[]) => random.shuffle(machines).slice(0, random.int(1, 2));
    const redirects = proxyShare > 0 && random.chance(0.5);
    // Moved nodes find each other through a node that stays.
    const movable = random.shuffle(world.machines).slice(1);
    const steps: (() => unknown)[] = [
      () => cluster.move(...some(movable)),
      () => cluster.restart(...some(world.machines)),
      () => random.pick(world.machines).crash(),
      () => {
        for (const proxy of proxies) proxy.isUp = random.chance(0.6);
      },
      () => {
        for (const proxy of proxies) if (redirects && random.chance(0.5)) proxy.target = proxy.to.address;
      },
    ];
    for (let step = 0; step < 10; step++) {
      await random.pick(steps)();
      await world.run(random.pick([5, 300, 2000]));
    }
    for (const proxy of proxies) proxy.isUp = true;
    await cluster.restart(...world.machines.filter(({ isUp }) => !isUp));
    await cluster.settle();
    await cluster.connect();
    await expectFailover(cluster);
    expect([...cluster.bypasses]).toEqual([]);
  },
);
