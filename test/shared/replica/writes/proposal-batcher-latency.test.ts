import { expect, test } from "vitest";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

/** With the simulated network and disks of these tests, a batch commits after 2.5 ms. */

/** Starts a client that sends a command, waits for its answer, and pauses. It adds each wait to `waits`. */
function startClient(world: World, machine: Machine, waits: number[]): void {
  const execute = () =>
    machine.node.execute(TEXT_SCHEMA, Buffer.from("SET x=1"), { timeoutMs: 5000, forward: true });
  const next = async () => {
    const sentAt = world.now;
    await execute();
    waits.push(world.now - sentAt);
    world.scheduler.after(0.3, next);
  };
  void next();
}

const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length;

test("forwarded commands add no commit rounds to the latency of the leader's own clients", {
  tags: "long",
}, async () => {
  const world = await cluster();
  await world.run(20);
  const { leader, followers } = world;
  const waits: number[] = [];
  for (let client = 0; client < 40; client++)
    world.scheduler.after(client / 10, () => startClient(world, leader, waits));
  for (const follower of followers) {
    for (let client = 0; client < 4; client++)
      world.scheduler.after(client / 3, () => startClient(world, follower, []));
  }
  await world.run(150);
  expect(mean(waits)).toBeLessThan(5.5);
});
