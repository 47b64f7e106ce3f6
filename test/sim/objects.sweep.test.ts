import { expect, test } from "vitest";
import type { Clients, Operation, SimulationOptions } from "../../exports/sim.ts";
import { simulate } from "../../exports/sim.ts";
import { defineObject } from "../../shared/programs/objects/define-object.ts";
import { runScenario } from "../../sim/run-seed.ts";

const holds = defineObject({
  initial: () => ({ id: crypto.randomUUID(), holds: new Map<number, number>() }),
  commands: {
    hold: (state) => state.holds.set(Math.random(), Date.now() + 500).size,
    expire(state) {
      for (const [id, until] of state.holds) if (until <= Date.now()) state.holds.delete(id);
      return state.holds.size;
    },
  },
  alarmAt: (state) => Math.min(...state.holds.values()),
});
type Machine = ReturnType<typeof holds.create>;

async function run(options: Partial<SimulationOptions<Machine>>) {
  let held = 0;
  const clients: Clients<Machine, Operation<Machine>> = {
    count: 2,
    begin({ log }) {
      log.onCommand = ({ result }) => {
        if (typeof result === "number") held = result;
      };
    },
    next: () => ({ type: "command", ...holds.commands.hold() }),
    unfinished: () => (held > 0 ? ["holds"] : []),
    judge: () => null,
    dump: ({ state }) => JSON.stringify([state.id, ...state.holds]),
  };
  const { violation } = await simulate(holds.create, clients, { seed: 1, faultRate: 0.3, ...options });
  return violation?.invariant ?? null;
}

test("`simulate` runs a `defineObject` program on simulated clocks, and passes the node to the `alarm` callback", async () => {
  expect(await run({ alarm: (node) => node.execute(holds.commands.expire()) })).toBeNull();
  expect(await run({ alarm: () => {} })).toBe("timers-end");
});

test.each([0, 1, 3])("`sim --objects` passes with seed %i and is deterministic", async (seed) => {
  const traces: string[][] = [[], []];
  for (const lines of traces)
    expect((await runScenario("object", seed, { trace: (line) => lines.push(line) })).failure).toBeNull();
  expect(traces[0]!.join("\n") === traces[1]!.join("\n")).toBe(true);
});
