import { expect, test } from "vitest";
import type { MemoryStateMachine } from "../../shared/programs/define-state-machine.ts";
import { defineStateMachine } from "../../shared/programs/define-state-machine.ts";
import type { Clients, Operation } from "../../sim/checkers/history.ts";
import { simulate } from "../../sim/simulate.ts";

let outside = 0;
const { commands, create } = defineStateMachine({
  initial: () => ({ last: "" }),
  commands: {
    stamp: (state, at: Date) => {
      state.last = `${+at} ${Date.now()} ${crypto.randomUUID()}`;
      return new Map([[state.last, 1n]]);
    },
    inState: (state) => {
      state.last = `${outside++}`;
    },
    inResult: () => new Set([outside++]),
  },
});
type Machine = MemoryStateMachine<{ last: string }>;

async function violationWith(slip: "inState" | "inResult" | null): Promise<string | undefined> {
  let count = 0;
  const clients: Clients<Machine, Operation<Machine>> = {
    count: 3,
    next: () => ({
      type: "command",
      ...(slip !== null && count++ % 5 === 4 ? commands[slip]() : commands.stamp(new Date(count))),
    }),
    judge: () => null,
    dump: ({ state }) => state.last,
  };
  return (await simulate(create, clients, { seed: 1 })).violation?.message;
}

test("replicas stay identical when commands use typed values, the clock and random ids", async () => {
  expect(await violationWith(null)).toBe(undefined);
});

test.each(["inState", "inResult"] as const)(
  "the simulator names the command that depends on a variable outside the state: %s",
  async (slip) => {
    const message = await violationWith(slip);
    expect(message).toContain(slip);
    expect(message).not.toContain("stamp");
  },
);
