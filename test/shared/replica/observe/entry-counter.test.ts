import { expect, test } from "vitest";
import type { EntryStep } from "../../../../shared/replica/observe/events.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { cluster } from "../../../support/virtual/world.ts";

const steps: readonly EntryStep[] = ["appended", "committed", "applied"];

/**
 * Returns the command indexes of the commands that the machine's events report as appended, committed or applied, depending on
 * `step`.
 */
function told(machine: Machine, step: EntryStep): number[] {
  return machine.eventsOf(`entry-${step}`).map(({ ordinal }) => ordinal);
}

/** Returns the command indexes of the commands that the machine reported to the entry counter for `step`. */
function counted(machine: Machine, step: EntryStep): number[] {
  return machine.counted
    .filter((one) => one.step === step)
    .flatMap(({ count, ordinal }) => Array.from({ length: count }, (_, at) => ordinal - count + 1 + at));
}

test("the entry counter and the per-command events report the same commands, also across a leader change", async () => {
  const world = await cluster();
  const commands = world.machines.flatMap((machine) =>
    Array.from({ length: 30 }, (_, at) => machine.execute(`SET ${machine.id}${at}=1`)),
  );
  for (const command of commands) await world.answer(command);
  const { leader: deposed } = world;
  deposed.pause();
  for (const machine of world.followers) await world.answer(machine.execute("SET late=1"));
  await deposed.resume();
  await world.run(3000);
  for (const machine of world.machines) {
    for (const step of steps) {
      expect(counted(machine, step), step).toEqual(told(machine, step));
      expect(counted(machine, step)).toHaveLength(92);
    }
    const asLeader = machine.eventsOf("entry-appended").map(({ leader }) => leader);
    expect(
      machine.counted
        .filter(({ step }) => step === "appended")
        .flatMap(({ count, leader }) => Array(count).fill(leader)),
    ).toEqual(asLeader);
  }
});

test("a node with an entry counter counts commands instead of emitting an event for each command", async () => {
  const world = await cluster();
  for (const machine of world.machines) {
    machine.countsEntries = true;
    machine.events = [];
  }
  await world.answer(world.leader.execute("SET x=1"));
  world.leader.pause();
  await world.run(3000);
  for (const machine of world.followers) {
    for (const step of steps) expect(told(machine, step)).toEqual([]);
    expect(machine.events.length).toBeGreaterThan(0);
    expect(counted(machine, "applied")).toContain(0);
  }
});
