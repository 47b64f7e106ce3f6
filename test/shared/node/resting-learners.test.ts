import { expect, test } from "vitest";
import { objectCluster, rest } from "./support/objects.ts";

test("learners that reach no voter give up, and do not wake each other again", async () => {
  const world = await objectCluster();
  const voters = [...world.machines];
  const learners = ["D", "E"].map((id) => world.add(id, ["A"]));
  for (const machine of world.machines) {
    machine.limits = { quiesceAfterMs: 150 };
    machine.options = { isDurableObject: () => true };
  }
  for (const learner of learners) {
    learner.joins = { stays: true };
    await learner.start();
    await world.until(() => learner.log.length > 0);
  }
  await rest(world);

  for (const voter of voters) voter.crash();
  for (const learner of learners) {
    learner.execute("SET x=1");
    await world.run(3000);
  }
  await world.run(40_000);
  for (const learner of learners) learner.events = [];
  await world.run(30_000);
  expect(learners.flatMap((learner) => learner.eventsOf("awake"))).toEqual([]);
  expect(learners.map(({ node }) => node.isQuiet)).toEqual([true, true]);
});
