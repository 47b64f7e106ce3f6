import { describe, expect, test } from "vitest";
import type { HistoryRecord, Outcome } from "../../../sim/checkers/history.ts";
import type { SequentialModel } from "../../../sim/checkers/sequential-model.ts";
import { refuteHistory } from "../../../sim/checkers/sequential-model.ts";

type Op = { readonly type: "command" | "read"; readonly name: string; readonly add: number };

const counter: SequentialModel<{ count: number }, Op> = {
  initial: { count: 0 },
  step: ({ count }, { add }) => ({ state: { count: count + add }, result: [count + add] }),
};

const add = (by: number): Op => ({ type: "command", name: `add ${by}`, add: by });
const look: Op = { type: "read", name: "look", add: 0 };
const ok = (count: number): Outcome => ({ type: "ok", result: [count], index: null });

function record(operation: Op, outcome: Outcome, invokedAt: number, endedAt: number): HistoryRecord<Op> {
  const rest = { run: 1, held: null, committedBefore: 0, committedAfter: 0 };
  return { client: 0, node: "A", operation, outcome, invokedAt, endedAt, ...rest };
}

describe("`refuteHistory` accepts a linearizable history", () => {
  test.each<[string, HistoryRecord<Op>[]]>([
    ["nothing", []],
    ["sequential operations", [record(add(1), ok(1), 0, 1), record(look, ok(1), 2, 3)]],
    [
      "two concurrent operations, in either order",
      [record(add(1), ok(3), 0, 2), record(add(2), ok(2), 1, 3)],
    ],
    [
      "an operation of unknown outcome took effect",
      [record(add(1), { type: "unknown" }, 0, 1), record(look, ok(1), 2, 3)],
    ],
    [
      "an operation of unknown outcome took no effect",
      [record(add(1), { type: "unknown" }, 0, 1), record(look, ok(0), 2, 3)],
    ],
    [
      "an operation of unknown outcome took effect late",
      [record(add(1), { type: "unknown" }, 0, 1), record(look, ok(0), 2, 3), record(look, ok(1), 4, 5)],
    ],
    [
      "an operation with the outcome `none` took no effect",
      [record(add(1), { type: "none" }, 0, 1), record(look, ok(0), 2, 3)],
    ],
    ["a read without an answer", [record(look, { type: "unknown" }, 0, 1), record(look, ok(0), 2, 3)]],
  ])("`refuteHistory` accepts a linearizable history: %s", (_what, history) => {
    expect(refuteHistory(counter, history)).toBeNull();
  });
});

describe("`refuteHistory` rejects a history that is not linearizable", () => {
  test.each<[string, HistoryRecord<Op>[], string]>([
    [
      "a lost command",
      [record(add(1), ok(1), 0, 1), record(look, ok(0), 2, 3)],
      "look was answered with [0]",
    ],
    [
      "a wrong result",
      [record(add(1), ok(2), 0, 1)],
      'add 1 was answered with [2] when the state was {"count":0}',
    ],
    ["a command executed twice", [record(add(1), ok(1), 0, 1), record(look, ok(2), 2, 3)], "[2]"],
    [
      "an operation with the outcome `none` took effect",
      [record(add(1), { type: "none" }, 0, 1), record(look, ok(1), 2, 3)],
      "[1]",
    ],
    [
      "a read older than the previous read",
      [record(add(1), { type: "unknown" }, 0, 1), record(look, ok(1), 2, 3), record(look, ok(0), 4, 5)],
      "look was answered with [0]",
    ],
    [
      "an effect seen before its command was sent",
      [record(look, ok(1), 0, 1), record(add(1), ok(1), 2, 3)],
      "look",
    ],
  ])("`refuteHistory` rejects a non-linearizable history: %s", (_what, history, said) => {
    expect(refuteHistory(counter, history)).toContain(said);
  });
});

test("a result of undefined is compared like any other, and not taken as unknown", () => {
  const silent: SequentialModel<number, Op> = {
    initial: 0,
    step: (state) => ({ state, result: undefined }),
  };
  const answered = (result: unknown) => [record(add(1), { type: "ok", result, index: 1 }, 0, 1)];
  expect(refuteHistory(silent, answered(undefined))).toBeNull();
  expect(refuteHistory(silent, answered(5))).toContain("add 1 was answered with 5");
});
