import { expect, test } from "vitest";
import { defineStateMachine } from "../../shared/programs/define-state-machine.ts";

test("in workerd, a handler's clocks and random numbers are derived from its entry, and match Node's", () => {
  const { commands, create } = defineStateMachine({
    initial: () => 0,
    commands: {
      run: () => [
        [Date.now(), Date.parse(new Date().toISOString()), performance.now()],
        `${[Math.random(), crypto.randomUUID(), crypto.getRandomValues(new Uint8Array(3))]}`,
      ],
    },
  });
  const time = 1_700_000_000_000;
  const data = { ...commands.run(), time, origin: { node: "A", boot: 1, sequence: 0, floor: 0 } };
  const entry = { index: 7, term: 1, kind: "command", size: 3, ordinal: 0, clusterId: "one", data } as const;
  expect(create().apply(entry)).toEqual([
    [time, time, time],
    "0.7075285881439854,5f1a7756-331e-40d3-896f-1b9404457c4f,145,81,204",
  ]);
  expect(Date.now()).toBeGreaterThan(time);
  expect(crypto.randomUUID()).not.toBe(crypto.randomUUID());
});
