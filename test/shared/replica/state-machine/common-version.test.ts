import { expect, test } from "vitest";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { CommonVersion } from "../../../../shared/replica/state-machine/common-version.ts";
import { commandEntry } from "../../../support/virtual/entries.ts";

/** Tests how a newer and an older version of a program treat the same log. */

const add = (state: { count: number }, by: number) => (state.count += by);
const double = (state: { count: number }) => (state.count *= 2);
const initial = () => ({ count: 1 });
const older = defineStateMachine({ initial, commands: { add } });
const newer = defineStateMachine({ initial, commands: { add, double: { since: 2, handle: double } } });

const configuration = { clusterId: "c", slots: [] };
const secondClusterVersion = { ...configuration, level: 2 };
const secondVersion = { ...secondClusterVersion, stateMachineVersion: 2 };
const entry = (text: string) => commandEntry(7, { text });

test("a command that was logged before the cluster enabled its version is rejected, even by code that supports it", () => {
  // Such commands exist in real logs, because members at cluster version 1 appended them.
  for (const program of [older, newer]) {
    const machine = program.create();
    const version = new CommonVersion(machine, configuration);
    expect(version.admits(entry("double"))).toBe(true);
    for (const text of ["double", "nonsense"])
      expect(version.apply(entry(text))).toMatchObject({ refused: "unknown-command", status: 400 });
    expect(version.apply(entry("add 2"))).toBe(3);
    expect(machine.state.count).toBe(3);
  }
});

test("a command type added in a new program version runs only after the log entry that enables that version", () => {
  const version = new CommonVersion(newer.create(), undefined);
  version.follow(secondClusterVersion);
  expect(version.apply(entry("double"))).toMatchObject({ refused: "unknown-command", status: 400 });
  version.follow(secondVersion);
  expect(version.admits(entry("double"))).toBe(true);
  expect(version.apply(entry("double"))).toBe(2);
});

test("a state machine stops applying entries if the log enables a newer version than it supports", () => {
  const version = new CommonVersion(older.create(), secondClusterVersion);
  expect([version.admits(entry("add 1")), version.problem]).toEqual([true, null]);
  version.follow(secondVersion);
  expect(version.problem).toBe("all members ran version 2 of the state machine, and it knows version 1");
  expect(version.admits(entry("add 1"))).toBe(false);
  expect(new CommonVersion(older.create(), secondVersion).problem).toBe(version.problem);
});

test("a state machine stops applying entries when it reaches a command that it does not support", () => {
  const version = new CommonVersion(older.create(), secondClusterVersion);
  expect(version.admits(entry("double"))).toBe(false);
  expect(version.problem).toBe('it does not know the command "double" at Raft index 7');
  expect(version.admits(entry("add 1"))).toBe(false);
});
