import { expect, test } from "vitest";
import { cluster } from "../../../support/virtual/world.ts";

test("a follower pauses between ReadIndex retries at a former leader, and its read succeeds under the next leader", {
  tags: "long",
}, async () => {
  const longTimeouts = { heartbeatMs: 100, electionTimeoutMinMs: 5000, electionTimeoutMaxMs: 6000 };
  const world = await cluster(["A", "B", "C"], { timings: { B: longTimeouts, C: longTimeouts } });
  const [old, follower] = [world.leader, world.followers[0]!];
  let asked = 0;
  // The leader can respond to RPCs but not send any, so it steps down in its term long before the followers time out.
  world.fate = ({ from, body }) => {
    if (from === follower && body.includes('"ReadIndex"')) asked++;
    return from === old ? { failure: "refused" } : "arrives";
  };
  await world.until(() => world.leaders.length === 0);
  const read = follower.read({ timeoutMs: 20_000 });
  // Start a second read. With two reads in flight, each rejection triggers a loop turn in which the follower could retry the
  // other read.
  await world.run(1);
  follower.read({ timeoutMs: 20_000 });
  await world.run(1000);
  expect(asked).toBeGreaterThan(10);
  expect(asked).toBeLessThanOrEqual(52);
  await world.answer(read);
});
