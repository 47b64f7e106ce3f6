import { RaftLiteError } from "../../errors.ts";
import type { DurableStorage } from "../../storage/port.ts";
import { runSteps } from "../../util/run-steps.ts";
import { openStateMachine } from "./open-state-machine.ts";
import type { Persistence } from "./persistence.ts";
import { findNone } from "./persistence.ts";
import type { StateMachine } from "./state-machine.ts";
import type { SnapshotLimits } from "./stored-state.ts";
import { StoredState } from "./stored-state.ts";
import { describeCopy, TableCopies } from "./table-copies.ts";

export interface PersistenceHooks {
  /** A read has found stored state damaged. */
  readonly fail: (error: unknown) => void;
  /** The state machine's state holds something that cannot be stored. */
  readonly cannotStore: (reason: string) => void;
  /** The tables that the state machine names cannot be copied. */
  readonly cannotCopy?: (reason: string) => void;
}

/**
 * Chooses how a state machine's state is persisted. Throws `bad-state-machine` if its properties select two conflicting
 * methods.
 */
export function persistenceOf(
  machine: StateMachine,
  storage: DurableStorage,
  hooks: PersistenceHooks,
  limits?: SnapshotLimits,
): Persistence {
  const { volatile, snapshot, restore, stateTables, copy } = machine;
  if (stateTables !== undefined) {
    if (volatile || copy !== undefined)
      throw new RaftLiteError(
        "bad-state-machine",
        "A state machine with `stateTables` cannot have `volatile` or `copy`",
      );
    return inNamedTables(
      inOwnTables(machine, storage, hooks),
      new TableCopies(storage.sql, stateTables),
      hooks,
    );
  }
  if (!volatile) return inOwnTables(machine, storage, hooks);
  if (snapshot === undefined || restore === undefined) return IN_LOG;
  return new StoredState(storage, machine, hooks.cannotStore, limits);
}

/**
 * Persistence for an in-memory state without snapshots. Every start rebuilds the state from the whole log. So the log keeps
 * all entries, and a copy for another node needs no tables.
 */
const IN_LOG: Persistence = {
  found: { index: 0, term: 0, sessions: [] },
  index: 0,
  neededEntries: () => null,
  copy: () => ({ tables: [], early: [], late: () => [], contains: () => 0, end() {} }),
};

/**
 * Persistence for a state machine that manages its own tables. Its `neededEntries` and `copy` are looked up at each use,
 * because a state machine may define them as late as in `open`.
 */
function inOwnTables(
  machine: StateMachine,
  storage: DurableStorage,
  { fail }: PersistenceHooks,
): Persistence {
  return {
    neededEntries(upTo) {
      return machine.neededEntries?.(upTo) ?? null;
    },
    copy() {
      const copy = machine.copy?.();
      return copy === undefined ? null : describeCopy(storage.sql, copy);
    },
    reopen(index) {
      machine.close?.();
      runSteps(openStateMachine(machine, storage, index, fail, false));
    },
  };
}

/**
 * Persistence for a state machine that lists its tables in `stateTables`, so that the node can copy them. As long as the
 * tables can be copied, compaction may remove all flushed commands. The state machine's own methods, such as
 * `neededEntries`, take precedence.
 */
function inNamedTables(own: Persistence, copies: TableCopies, { cannotCopy }: PersistenceHooks): Persistence {
  let reported: string | null = null;
  function checkTables(): boolean {
    const problem = copies.findProblem();
    if (problem !== null && problem !== reported) cannotCopy?.(problem);
    reported = problem;
    return problem === null;
  }
  return {
    ...own,
    checkTables,
    neededEntries: (upTo) => (checkTables() ? (own.neededEntries(upTo) ?? findNone()) : null),
    copy: () => own.copy() ?? copies.begin(),
    recordApplied: (entry) => copies.recordApplied(entry.size),
    recordFlushed: () => copies.recordFlushed(),
    get isFlushHeld() {
      return copies.areRead;
    },
  };
}
