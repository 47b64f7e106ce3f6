import { describe, expect, test } from "vitest";
import type { Machine } from "../../support/virtual/machine.ts";
import { objectCluster, rest } from "../../support/virtual/objects.ts";
import { World } from "../../support/virtual/world.ts";

function makeObjects({ machines }: World): void {
  for (const machine of machines) {
    machine.limits = { quiesceAfterMs: 150 };
    machine.options = { isDurableObject: () => true };
  }
}

/**
 * Asserts that the leaderless nodes quiesce. A client sends a request to each in turn, so that they stop
 * seeking a leader at different times.
 */
async function expectRest(world: World, machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) {
    machine.execute("SET x=1");
    await world.run(3000);
  }
  await world.run(40_000);
  for (const machine of machines) machine.events = [];
  await world.run(30_000);
  expect(machines.flatMap((machine) => machine.eventsOf("awake"))).toEqual([]);
  expect(machines.filter(({ node }) => !node.isQuiesced).map(({ id }) => id)).toEqual([]);
}

describe("learners", () => {
  async function withLearners(): Promise<{ world: World; voters: Machine[]; learners: Machine[] }> {
    const world = await objectCluster();
    const voters = [...world.machines];
    const learners = ["D", "E"].map((id) => world.add(id, ["A"]));
    makeObjects(world);
    for (const learner of learners) {
      learner.joins = { stays: true };
      await learner.start();
      await world.until(() => learner.log.length > 0);
    }
    await rest(world);
    return { world, voters, learners };
  }

  test("learners that reach no voter quiesce, and do not wake each other", async () => {
    const { world, voters, learners } = await withLearners();
    for (const voter of voters) voter.crash();
    await expectRest(world, learners);
  });

  test("a learner's request wakes voters that quiesced without a leader", async () => {
    const { world, voters, learners } = await withLearners();
    for (const voter of voters) world.isolate(voter);
    await expectRest(world, [...voters, ...learners]);
    world.heal();
    await world.answer(learners[0]!.execute("SET x=2"));
  });

  /**
   * Adds node F, which has the first log entries but not the entry that added it. F therefore repeats its join request, also
   * to learner D.
   */
  async function withHalfJoined(): Promise<{ world: World; voters: Machine[]; seekers: Machine[] }> {
    const { world, voters, learners } = await withLearners();
    const joiner = world.add("F", ["D"]);
    makeObjects(world);
    joiner.joins = { stays: true };
    for (const voter of voters) {
      voter.crash();
      voter.limits = { ...voter.limits, maxMessageEntries: 1 };
      await voter.start();
    }
    await joiner.start();
    await world.until(() => joiner.log.length > 0);
    world.isolate(...voters);
    return { world, voters, seekers: [...learners, joiner] };
  }

  test("leaderless learners stay quiesced during repeated join requests, and the join completes when voters return", {
    tags: "long",
  }, async () => {
    const { world, seekers } = await withHalfJoined();
    const [learner, joiner] = [seekers[0]!, seekers[2]!];
    await expectRest(world, seekers);
    let joinCalls = 0;
    world.fate = ({ body }, to) => {
      if (to === learner && "joins" in JSON.parse(body)) joinCalls++;
      return "arrives";
    };
    joiner.execute("SET x=2");
    await world.run(20_000);
    expect(joinCalls).toBeGreaterThan(0);
    expect(learner.eventsOf("awake")).toEqual([]);
    world.heal();
    await world.answer(joiner.execute("SET x=3"));
  });

  test("a learner that quiesced without a leader wakes for a joining node and directs it to the leader", {
    tags: "long",
  }, async () => {
    const { world, voters, learners } = await withLearners();
    world.isolate(...voters);
    await expectRest(world, [...learners, ...voters]);
    world.heal();
    const joiner = world.add("F", ["D"]);
    makeObjects(world);
    joiner.joins = { stays: true };
    await joiner.start();
    await world.until(() => joiner.log.length > 0);
  });
});

describe("before the bootstrap entry has committed", () => {
  /**
   * Returns a cluster in which A and B have the first entry, but the leader crashed before the follower learned of the
   * commit. C starts afterwards.
   */
  async function withoutFirstLeader(): Promise<{ world: World; founder: Machine; others: Machine[] }> {
    const world = new World(["A", "B", "C"]);
    makeObjects(world);
    for (const id of "AB") await world.machine(id).start();
    await world.until(() => world.leaders.length > 0);
    const { leader: founder, followers: others } = world;
    await world.until(() => others[0]!.raft.lastIndex > 0);
    founder.crash();
    await world.machine("C").start();
    await world.run(1000);
    expect(others.map(({ raft }) => [raft.clusterId, raft.lastIndex])).toEqual([
      [null, 1],
      [null, 0],
    ]);
    return { world, founder, others };
  }

  test.each(["B", "C"])(
    "nodes quiesce if the first leader crashes during bootstrap, and node %s serves once it is back",
    async (id) => {
      const { world, founder, others } = await withoutFirstLeader();
      await expectRest(world, others);
      await founder.start();
      const asked = id === "C" ? others[1]! : others[0]!;
      await world.answer(asked.execute("SET x=2"));
    },
  );

  test("a node that quiesced before bootstrap wakes when a new peer calls", async () => {
    const world = new World(["A", "B", "C"]);
    makeObjects(world);
    await world.machine("A").start();
    await expectRest(world, [world.machine("A")]);
    await world.machine("B").start();
    await world.answer(world.machine("B").execute("SET x=2"));
  });

  test.each(["A", "B"])(
    "nodes that quiesced before bootstrap create the cluster when a client writes at %s",
    async (id) => {
      const world = new World(["A", "B", "C", "D", "E"]);
      makeObjects(world);
      const early = [world.machine("A"), world.machine("B")];
      for (const machine of early) await machine.start();
      await expectRest(world, early);
      await world.machine("C").start();
      await world.answer(world.machine(id).execute("SET x=2"));
    },
  );
});
