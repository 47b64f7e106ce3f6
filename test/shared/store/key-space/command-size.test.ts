import { describe, expect, test, vi } from "vitest";
import type { Command } from "../../../../shared/replica/state-machine/command.ts";
import { kindOf } from "../../../../shared/replica/state-machine/kind.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import type { StoreKind } from "../../../../shared/store/store-kind.ts";
import { step, transaction } from "../locks/commands.ts";
import { Bench, del, put } from "../support.ts";

const times = <Value>(length: number, make: (at: number) => Value) =>
  Array.from({ length }, (_, at) => make(at));
const deletes = (...prefixes: string[]): Command => ({
  schema: OPERATIONS_SCHEMA,
  bytes: encodeOperations({ atomic: false, operations: prefixes.map((key) => del(key, { recurse: true })) }),
});

describe.for(["in memory", "in the key table"])("with the keys %s", (place) => {
  /** 100 users with 10 keys each, and 10 teams with 600. */
  const bench = new Bench(place === "in memory" ? {} : undefined);
  bench.operations(times(1000, (at) => put(`user/${at % 100}/${at}`, "")));
  for (let team = 0; team < 10; team++) bench.operations(times(600, (at) => put(`team/${team}/${at}`, "")));
  bench.flush();
  const sizeOf = (command: Command, maxPerPrefix = 512) =>
    (kindOf(bench.store) as StoreKind).changesIn(command, maxPerPrefix);

  test("an empty prefix counts as one key, and a large one as the limit", () => {
    expect(sizeOf(deletes("none/"))).toBe(1);
    expect(sizeOf(deletes("team/3/"))).toBe(512);
    expect(sizeOf(deletes(""))).toBe(512);
    expect(sizeOf(transaction(step("set", "a"), step("delete-tree", "team/3/")))).toBe(513);
    expect(sizeOf(transaction(step("set", "a"), step("get-tree", "team/3/")))).toBe(513);
  });

  test("the sizes of small prefixes add up to their keys, within one block of the table", () => {
    const sizes = times(100, (user) => sizeOf(deletes(`user/${user}/`)) - 1);
    expect(Math.abs(sizes.reduce((sum, size) => sum + size) - 1000)).toBeLessThanOrEqual(64);
  });

  test("a command counts as no more keys than it may delete one by one, or read", () => {
    const teams = times(10, (team) => `team/${team}/`);
    expect(sizeOf(deletes(...teams))).toBe(10 + 1000);
    expect(sizeOf(deletes(...times(256, () => "team/")))).toBe(2 * 256);
    expect(sizeOf(transaction(...teams.map((key) => step("get-tree", key))))).toBe(10 + 4096);
  });

  test("a read of an empty prefix allows for large values, and for keys that unapplied entries add", () => {
    expect(sizeOf(transaction(step("get-tree", "none/")))).toBe(193);
  });

  test("with a limit of one, only the operations count", () => {
    expect(sizeOf(deletes("team/", "user/"), 1)).toBe(2);
    expect(sizeOf(transaction(step("get-tree", "team/"), step("delete-tree", "user/")), 1)).toBe(2);
  });

  test("no row is read", () => {
    const exec = vi.spyOn(bench.storage.sql, "exec");
    sizeOf(deletes("team/3/", "user/5/", "none/"));
    expect(exec).not.toHaveBeenCalled();
  });

  test("a malformed command counts as nothing", () => {
    const { schema, bytes } = deletes("team/", "user/");
    expect(sizeOf({ schema, bytes: bytes.subarray(0, -2) })).toBe(0);
  });
});
