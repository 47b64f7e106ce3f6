import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  canReachQuorum,
  findMember,
  isMember,
  members,
  quorumValue,
  voteResult,
} from "../../../../shared/raft/quorum.ts";
import { configurationOf } from "../support/settings.ts";

const names = ["A", "B", "C", "D", "E", "F", "G"];

/** Generates configurations with 1 to 7 identified members and up to 3 unclaimed voter slots. */
const sizes = fc
  .tuple(fc.integer({ min: 1, max: 7 }), fc.integer({ min: 0, max: 3 }))
  .map(([named, open]) => ({
    ids: names.slice(0, named),
    configuration: configurationOf(names.slice(0, named), names.slice(0, open)),
    size: named + open,
  }));

test.each([
  [1, 1],
  [2, 2],
  [3, 2],
  [4, 3],
  [5, 3],
  [6, 4],
  [7, 4],
])("the quorum of %i nodes is %i", (size, quorum) => {
  const ids = names.slice(0, size);
  const result = (agreed: number) =>
    voteResult(configurationOf(ids), { granted: ids.slice(0, agreed), refused: [] });
  expect([result(quorum - 1), result(quorum)]).toEqual(["pending", "won"]);
});

test("any two majorities share a member, with or without unclaimed voter slots", async () => {
  await fc.assert(
    fc.property(sizes, fc.func(fc.boolean()), fc.func(fc.boolean()), ({ ids, configuration }, one, other) => {
      const voters = (choose: (id: string) => boolean) => ids.filter((id) => choose(id));
      const wins = (granted: string[]) => voteResult(configuration, { granted, refused: [] }) === "won";
      const [first, second] = [voters(one), voters(other)];
      if (wins(first) && wins(second)) expect(first.some((id) => second.includes(id))).toBe(true);
    }),
  );
});

describe("an election", () => {
  test.each([
    ["no votes yet", [], [], "pending"],
    ["one of three", ["A"], [], "pending"],
    ["two of three", ["A", "B"], [], "won"],
    ["one against one", ["A"], ["B"], "pending"],
    ["two against", ["A"], ["B", "C"], "lost"],
    ["a duplicate vote", ["A", "A"], [], "pending"],
    ["votes of non-members", ["A", "X", "Y"], [], "pending"],
    ["refusals of non-members", ["A"], ["X", "Y"], "pending"],
  ] as const)("votes among three nodes are tallied correctly: %s", (_how, granted, refused, result) => {
    expect(voteResult(configurationOf(["A", "B", "C"]), { granted, refused })).toBe(result);
  });

  test("`voteResult` agrees with a direct count for any set of votes", async () => {
    await fc.assert(
      fc.property(
        sizes,
        fc.func(fc.constantFrom("yes", "no", "silent")),
        ({ ids, configuration, size }, answer) => {
          const answers = new Map(ids.map((id) => [id, answer(id)]));
          const count = (...of: string[]) =>
            ids.filter((id) => of.includes(answers.get(id) as string)).length;
          const needed = Math.floor(size / 2) + 1;
          const expected =
            count("yes") >= needed ? "won" : count("yes", "silent") >= needed ? "pending" : "lost";
          const by = (what: string) => ids.filter((id) => answers.get(id) === what);
          expect(voteResult(configuration, { granted: by("yes"), refused: by("no") })).toBe(expected);
        },
      ),
    );
  });
});

test.each([
  [[5], 0, 5],
  [[5, 3], 0, 3],
  [[5, 3, 1], 0, 3],
  [[5, 5, 1], 0, 5],
  [[5, 3, 2, 1], 0, 2],
  [[9, 7, 5, 3, 1], 0, 5],
  [[9, 7], 1, 7],
  [[9, 7], 2, 0],
  [[9], 1, 0],
])("match indexes %j with %i unclaimed voter slots give the commit index %i", (held, open, committed) => {
  const configuration = configurationOf(names.slice(0, held.length), names.slice(0, open));
  expect(quorumValue(configuration, (id) => held[names.indexOf(id)] ?? 0, 0)).toBe(committed);
});

test("the committed index is the highest that a quorum holds", async () => {
  await fc.assert(
    fc.property(sizes, fc.func(fc.nat(20)), ({ ids, configuration, size }, held) => {
      const match = new Map(ids.map((id) => [id, held(id)]));
      const holders = (index: number) => ids.filter((id) => (match.get(id) ?? 0) >= index).length;
      const index = quorumValue(configuration, (id) => match.get(id) ?? 0, 0);
      const needed = Math.floor(size / 2) + 1;
      expect(index === 0 || holders(index) >= needed).toBe(true);
      expect(holders(index + 1)).toBeLessThan(needed);
    }),
  );
});

test("`quorumValue` uses the caller's default value for unclaimed voter slots", () => {
  const configuration = configurationOf(["A"], ["b", "c"]);
  expect(quorumValue(configuration, () => 7, 0)).toBe(0);
  expect(quorumValue(configuration, () => 7, Number.POSITIVE_INFINITY)).toBe(Number.POSITIVE_INFINITY);
});

test("a quorum needs a majority of identified members", () => {
  expect(canReachQuorum(configurationOf(["A"], ["b", "c"]))).toBe(false);
  expect(canReachQuorum(configurationOf(["A", "B"], ["c"]))).toBe(true);
  expect(canReachQuorum(configurationOf(["A", "B"], ["c", "d"]))).toBe(false);
});

test("members can be looked up by id, and unclaimed voter slots do not count as members", () => {
  const configuration = configurationOf(["A", "B"], ["c"]);
  expect(members(configuration).map(({ id }) => id)).toEqual(["A", "B"]);
  expect([isMember(configuration, "B"), isMember(configuration, "c")]).toEqual([true, false]);
  expect(findMember(configuration, "A")?.storeId).toBe("store-A");
  expect(findMember(configuration, "X")).toBeUndefined();
});
