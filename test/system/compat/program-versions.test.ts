import { expect, test } from "vitest";
import type * as Library from "../../../exports/main.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { isCaughtUp, World } from "../../support/virtual/world.ts";
import type { Release } from "./support/release.ts";
import { importFrom, nodeCodeOf, PRESENT, releasesMissing, unpackRelease } from "./support/release.ts";

type State = { count: number };

async function programOf(release: Release): Promise<Machine["program"]> {
  const { defineStateMachine } = await importFrom<typeof Library>(release, "exports/main");
  const add = (state: State) => ++state.count;
  const commands = { add, again: { since: 2, handle: add } };
  return () => defineStateMachine({ initial: () => ({ count: 0 }), commands }).create();
}

test.skipIf(releasesMissing !== null)(
  "a leader of 0.13 raises a program's version only when a command needs it",
  async () => {
    const patient = { heartbeatMs: 50, electionTimeoutMinMs: 2000, electionTimeoutMaxMs: 3000 };
    const world = new World(["A", "B", "C"], { timings: { B: patient, C: patient } });
    const [old, current] = world.machines as [Machine, Machine];
    old.code = await nodeCodeOf("0.13");
    for (const machine of world.machines) {
      machine.program = await programOf(machine === old ? unpackRelease("0.13") : PRESENT);
      await machine.start();
    }
    await world.until(() =>
      world.machines.every((machine) => machine.knowsAll && isCaughtUp(world, machine)),
    );
    const version = () =>
      LogStore.read(old.storage).configurations.at(-1)!.configuration.stateMachineVersion ?? 1;

    expect(await world.answer(current.execute("add"), 1000)).toMatchObject({ result: 1 });
    await world.run(5000);
    expect([world.leader.id, version()]).toEqual(["A", 1]);

    expect(await world.answer(current.execute("again"), 2000)).toMatchObject({ result: 2 });
    expect(version()).toBe(2);
  },
);
