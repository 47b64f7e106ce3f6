import { describe, expect, test } from "vitest";
import type { State } from "../../examples/tally.ts";
import { definition } from "../../examples/tally.ts";
import { trySeed } from "../../examples/tally-judge.ts";
import type { MemoryStateMachine } from "../../exports/main.ts";
import { defineStateMachine } from "../../exports/main.ts";
import type { LogEntry } from "../../shared/storage/entry.ts";

type Machine = MemoryStateMachine<State>;
type Apply = (machine: Machine, entry: LogEntry) => unknown;

/** These tests use `defineStateMachine`, because `defineObject` would undo their direct changes to the state. */
const classical = defineStateMachine(definition);

/** Returns a factory for the tally example with a replaced `apply`. Each node gets its own `apply`, so that nodes can diverge. */
function withApply(makeApply: () => Apply, volatile = true): () => Machine {
  return () => {
    const machine = classical.create();
    const apply = makeApply();
    const original = Object.create(machine, { apply: { value: machine.apply.bind(machine) } }) as Machine;
    const replaced = { apply: (entry: LogEntry) => apply(original, entry), volatile, snapshot: undefined };
    return Object.assign(machine, replaced as object);
  };
}

const textOf = ({ data }: LogEntry) => new TextDecoder().decode(data.bytes);

async function found(create: () => Machine, seeds: readonly number[]): Promise<string> {
  for (const seed of seeds) {
    const problem = await trySeed(seed, create);
    if (problem !== null) return problem;
  }
  return "nothing";
}

const SEEDS = Array.from({ length: 12 }, (_, n) => n + 1);

describe("the tally example (a counter and a queue) in the simulator", () => {
  test.each(SEEDS)(
    "the tally example passes the simulation with seed %i",
    { timeout: 120_000 },
    async (seed) => {
      expect(await trySeed(seed)).toBeNull();
    },
  );
});

describe("the linearizability checker on a faulty tally", () => {
  test("the checker detects a state machine that loses the same items on all nodes", async () => {
    const forgetful = withApply(() => (machine, entry) => {
      const result = machine.apply(entry);
      const wasPush = textOf(entry).startsWith("push") && entry.index % 50 === 0;
      if (wasPush) machine.state.queue.pop();
      return result;
    });
    expect(await found(forgetful, [1, 2, 3])).toMatch(/linearizability: .* was answered with/);
  });

  test("the checker detects a state machine that executes retried commands twice", async () => {
    const repeating = withApply(() => (machine, entry) => {
      machine.state.newest.clear();
      return machine.apply(entry);
    });
    expect(await found(repeating, [1, 2, 3, 4, 5, 6])).toMatch(/linearizability: /);
  });

  test("the checker detects a queue that returns the newest item first", async () => {
    const stack = withApply(() => (machine, entry) => {
      if (textOf(entry).startsWith("shift")) machine.state.queue.reverse();
      return machine.apply(entry);
    });
    expect(await found(stack, [1, 2])).toMatch(/linearizability: /);
  });
});

describe("the simulator on a faulty tally", () => {
  test("the simulator detects a non-deterministic state machine", async () => {
    let made = 0;
    const moody = withApply(() => {
      const mood = made++;
      return (machine, entry) => {
        if (entry.index % 40 === mood % 40) machine.state.count++;
        return machine.apply(entry);
      };
    });
    expect(await found(moody, [1, 2])).toMatch(/state-machine-safety: /);
  });

  test("the simulator detects an in-memory state machine that does not declare itself volatile", async () => {
    const pretending = withApply(() => (machine, entry) => machine.apply(entry), false);
    // Either check may detect the bug first: diverging node states, or a wrong response to a client.
    const problem = await found(pretending, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    expect(problem).toMatch(/(state-machine-safety|linearizability): /);
  });
});
