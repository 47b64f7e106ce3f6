import { expect, onTestFinished, test, vi } from "vitest";
import { PeerWatch } from "../../../../shared/health/peers/peer-watch.ts";
import { isQuiesced, quiescedCluster } from "../../../support/virtual/quiescence.ts";
import { cluster } from "../../../support/virtual/world.ts";

test("in a healthy, busy cluster the watch runs about once per heartbeat interval", async () => {
  const timings = { heartbeatMs: 100, electionTimeoutMinMs: 500, electionTimeoutMaxMs: 1000 };
  const world = await cluster(["A", "B", "C"], { timings: { A: timings, B: timings, C: timings } });
  const poll = vi.spyOn(PeerWatch.prototype, "poll");
  onTestFinished(() => poll.mockRestore());
  for (let put = 0; put < 50; put++) {
    world.machines[put % 2]!.execute("SET x=1");
    await world.run(10);
  }
  // Five heartbeat intervals have passed, and a follower may also have probed its leader.
  const polls = Map.groupBy(poll.mock.contexts, (watch) => watch);
  expect(polls.size).toBe(3);
  for (const { length } of polls.values()) expect(length).toBeLessThanOrEqual(7);
});

test("a follower probes its leader again after a quiesced cluster wakes", async () => {
  const world = await quiescedCluster();
  const { leader } = world;
  const node = world.followers[0]!;
  world.fate = ({ from }, to) => (from === node && to === leader ? { failure: "refused" } : "arrives");
  for (let put = 0; put < 5; put++) {
    await world.answer(leader.execute("SET x=1"));
    await world.run(500);
  }
  expect(node.node.health()).toEqual({ healthy: false, reason: expect.stringContaining("cannot reach it") });
  await world.until(() => world.machines.every(isQuiesced));
  await world.answer(leader.execute("SET x=1"));
  await world.run(200);
  expect(node.node.health()).toEqual({ healthy: true });
});
