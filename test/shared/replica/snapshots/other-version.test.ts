import { expect, test } from "vitest";
import { defineObject } from "../../../../shared/programs/objects/define-object.ts";
import { HOUR, put } from "../../../support/virtual/expiry.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { compaction } from "../../../support/virtual/short-logs.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { isCaughtUp, World } from "../../../support/virtual/world.ts";

/** Tests snapshots between a store with keys that expire (cluster version 8) and an object (cluster version 7). */

const counter = defineObject({
  initial: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
});

const object = {
  program: () => counter.create(),
  write({ node }: Machine): Waiting<unknown> {
    const { schema, bytes } = counter.commands.add();
    return new Waiting(node.execute(schema, bytes, { timeoutMs: 5000, forward: true }));
  },
};
const store = { program: null, write: (machine: Machine) => put(machine, "code", { inMs: HOUR }) };

test.each([
  { kinds: "an object among stores", right: store, wrong: object, level: 8 },
  { kinds: "a store among objects", right: object, wrong: store, level: 7 },
])(
  "$kinds installs no snapshot, and gets it once it runs the right program",
  { tags: "long" },
  async ({ right, wrong, level }) => {
    const world = new World(["A", "B", "C"], { compaction });
    for (const machine of world.machines) {
      machine.program = right.program;
      await machine.start();
    }
    await world.until(() => world.machines.every((one) => one.knowsAll && isCaughtUp(world, one)));
    // The member's log ends before the cluster version rises, so only the snapshot could tell it of the cluster version.
    const [away] = world.followers as [Machine];
    world.isolate(away);
    await world.answer(right.write(world.leader));
    expect([away.raft.level, world.leader.raft.level]).toEqual([6, level]);
    away.crash();
    world.heal();
    await world.run(2 * compaction.followerPatienceMs);
    for (let n = 0; n < 200; n++) await world.answer(right.write(world.leader));

    away.program = wrong.program;
    await away.start();
    await world.run(15_000);
    expect(away.eventsOf("snapshot-taken")).toEqual([]);
    expect(away.fatal).toBeNull();
    await expect(world.answer(away.read())).rejects.toMatchObject({ status: 503 });
    expect(world.leader.eventsOf("refused").at(-1)).toMatchObject({ code: "protocol-version" });

    away.crash();
    away.program = right.program;
    await away.start();
    await world.until(() => away.eventsOf("snapshot-taken").length > 0 && isCaughtUp(world, away));
    await world.answer(right.write(away));
    expect(away.raft.level).toBe(level);
  },
);
