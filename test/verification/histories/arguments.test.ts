import { describe, expect, test, vi } from "vitest";
import { parseArguments } from "./arguments.ts";

const parse = (line: string) => parseArguments(line.split(" ").filter(Boolean));

test.each([
  ["--seed 7", { type: "run", first: 7, count: 10, jobs: 2, host: "process", members: false }],
  ["--count 3 --seed 7 --jobs 1", { type: "run", first: 7, count: 3, jobs: 1, host: "process" }],
  ["--count 2 --seed 2147483646", { type: "run", first: 2_147_483_646, count: 2, jobs: 2, host: "process" }],
  ["--edge --seed 7 --count 2", { type: "run", first: 7, count: 2, jobs: 2, host: "edge" }],
  ["--mixed --seed 7 --count 2", { type: "run", first: 7, count: 2, jobs: 2, host: "mixed" }],
  ["--groups --count 3", { type: "run", count: 3, host: "groups" }],
  ["--edge --members", { type: "run", host: "edge", members: true }],
  ["--judge failed-histories/history-7.json", { type: "judge", file: "failed-histories/history-7.json" }],
])("npm run histories -- %s", (line, expected) => {
  expect(parse(line)).toMatchObject(expected);
});

test("without a seed, TEST_SEED or 1 is taken", () => {
  vi.stubEnv("TEST_SEED", undefined);
  expect(parse("")).toMatchObject({ type: "run", count: 10, first: 1 });
  vi.stubEnv("TEST_SEED", "77");
  expect(parse("")).toMatchObject({ first: 77 });
});

describe("is refused with one line", () => {
  test.each([
    ["--count 0", "--count takes a whole number from 1 to 10000"],
    ["--seed -1", "--seed"],
    ["--seed 2147483648", "--seed takes a whole number from 0 to"],
    ["--count 2 --seed 2147483647", "--seed takes a whole number from 0 to 2147483646"],
    ["--jobs many", "--jobs takes"],
    ["--judge x --seed 1", "--judge FILE stands alone"],
    ["--judge x --edge", "--judge FILE stands alone"],
    ["--judge x --mixed", "--judge FILE stands alone"],
    ["--edge --mixed", "--edge or --mixed, not both"],
    ["--members --mixed", "--members or --mixed, not both"],
    ["--groups --edge", "--groups goes with none of"],
    ["--groups --members", "--groups goes with none of"],
    ["--judge x --groups", "--judge FILE stands alone"],
    ["--judge=", "--judge takes a file"],
    ["--frobnicate", "--frobnicate"],
  ])("npm run histories -- %s", (line, says) => {
    expect(() => parse(line)).toThrow(
      expect.objectContaining({ name: "UsageError", message: expect.stringContaining(says) }),
    );
    expect(() => parse(line)).toThrow(/^[^\n]+$/);
  });
});
