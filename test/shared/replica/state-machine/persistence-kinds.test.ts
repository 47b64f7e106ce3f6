import { expect, test } from "vitest";
import { LogTail } from "../../../../shared/replica/log/log-tail.ts";
import { Applier } from "../../../../shared/replica/state-machine/applier.ts";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import { runSteps } from "../../../../shared/util/run-steps.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { commandEntry, openLog } from "../../../support/virtual/entries.ts";

type Members = Partial<StateMachine>;

const own: Members = {
  copy: () => ({ tables: ["own"], early: [], late: () => [], end() {} }),
  *neededEntries() {
    yield;
    return () => true;
  },
};
const stored: Members = { snapshot: () => [], restore() {} };
const named: Members = { stateTables: ["named"] };

/** Applies and flushes one command, and returns what the applier then offers for compaction and snapshots. */
function afterOneCommand(members: Members, addedByOpen: Members = {}) {
  const storage = new CrashingStorage();
  const log = openLog(storage);
  storage.transactionSync(() => {
    storage.sql.exec("CREATE TABLE named (line TEXT)");
    log.saveHardState({ term: 1, votedFor: null });
    log.append([commandEntry(1)]);
  });
  const open = (): unknown => Object.assign(machine, addedByOpen);
  const machine: StateMachine = { open, apply() {}, flush() {}, describe: () => "", ...members };
  const applier = new Applier(storage, machine, log, new LogTail(log), { fail() {}, cannotStore() {} });
  runSteps(applier.opening());
  applier.commitTo(1);
  runSteps(applier.replaying(0));
  storage.transactionSync(() => applier.flush(true));
  const search = applier.neededEntries();
  const copy = applier.copyState();
  copy?.late();
  return {
    replayFrom: applier.replayFrom,
    isNeeded: search && runSteps(search)(1),
    tables: copy?.tables ?? null,
  };
}

test.each<[string, Members, number, boolean | null, string[] | null]>([
  ["no optional hooks keeps its log and cannot send snapshots", {}, 1, null, null],
  ["`snapshot` but not `volatile` cannot send snapshots", stored, 1, null, null],
  ["`copy` copies its own tables", own, 1, true, ["own"]],
  ["`stateTables` has those tables copied", named, 1, false, ["named"]],
  ["`volatile` has its `copy` ignored", { ...own, volatile: true }, 0, null, []],
  ["`volatile` but no `restore` keeps its log", { volatile: true, snapshot: () => [] }, 0, null, []],
  [
    "`volatile`, `snapshot` and `restore` has its stored state copied",
    { ...own, ...stored, volatile: true },
    0,
    false,
    ["raft_state", "raft_state_chunks"],
  ],
])("a state machine with %s", (_, members, replayFrom, isNeeded, tables) => {
  expect(afterOneCommand(members)).toEqual({ replayFrom, isNeeded, tables });
});

test.each([{}, named])(
  "a state machine with %j may define its `copy` and `neededEntries` hooks as late as in `open`",
  (members) => {
    expect(afterOneCommand(members, own)).toEqual({ replayFrom: 1, isNeeded: true, tables: ["own"] });
  },
);

test.each([own, { volatile: true }])(
  "a state machine that combines `stateTables` with `copy` or `volatile` is rejected: %#",
  (members) => {
    expect(() => afterOneCommand({ ...named, ...members })).toThrow("cannot have `volatile` or `copy`");
  },
);
