import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { startNode } from "../../../../exports/node-host.ts";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { test } from "../../../support/process/sandbox-test.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { World } from "../../../support/virtual/world.ts";

const counter = defineStateMachine({
  initial: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
});
const refused = { code: "bad-state-machine", message: expect.stringMatching(/node A.*new instance/) };
const own = (): StateMachine => ({ open() {}, apply: () => 1, flush() {}, describe: () => "" });
const KINDS: [string, () => StateMachine][] = [
  ["a defined state machine", counter.create],
  ["the key-value store", () => new KeyValueStore()],
  ["a custom class", own],
];

test.each(KINDS)(
  "two nodes cannot share an instance of %s, even if they start together",
  async (_, create) => {
    const world = new World(["A", "B"]);
    const shared = create();
    for (const machine of world.machines) machine.program = () => shared;
    const starts = await Promise.allSettled(world.machines.map((machine) => machine.start()));
    expect(starts).toMatchObject([{ status: "fulfilled" }, { reason: refused }]);
  },
);

test.each(KINDS)("an instance of %s cannot start again, and a new one can", async (_, create) => {
  const world = new World(["A"]);
  const machine = world.machine("A");
  const used = create();
  machine.program = () => used;
  await machine.start();
  await world.answer(machine.read());
  await world.answer(new Waiting(machine.node.stop()));
  machine.crash();
  await expect(machine.start()).rejects.toMatchObject(refused);
  machine.program = create;
  await machine.start();
  await world.answer(machine.read());
});

test("an instance whose `open` has failed serves the next attempt", async () => {
  const machine = new World(["A"]).machine("A");
  let attempts = 0;
  const instance = { ...own(), open: () => void (attempts++ === 0 && JSON.parse("")) };
  machine.program = () => instance;
  await expect(machine.start()).rejects.toThrow(SyntaxError);
  await machine.start();
  expect(attempts).toBe(2);
});

test("an instance whose start failed on a busy port serves the next attempt, with that directory's data", {
  tags: "long",
}, async ({ sandbox }) => {
  const start = (name: string, stateMachine = counter.create(), port = 0) =>
    startNode({ id: "A", host: "127.0.0.1", port, dataDir: join(sandbox.directory, name), stateMachine });
  const used = counter.create();
  await using first = await start("full", used);
  await first.execute(counter.commands.add());
  await first.stop();
  await expect(start("refused", used)).rejects.toMatchObject(refused);
  expect(existsSync(join(sandbox.directory, "refused"))).toBe(false);

  await using blocker = await start("blocker");
  for (const [name, count] of Object.entries({ full: 1, empty: 0 })) {
    const instance = counter.create();
    await expect(start("full", instance, blocker.port)).rejects.toMatchObject({ code: "port-in-use" });
    await using node = await start(name, instance);
    expect(await node.read(({ state }) => state.count)).toBe(count);
  }
});
