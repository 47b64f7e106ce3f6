import { RaftLiteError } from "../../errors.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { DurableStorage } from "../../storage/port.ts";
import { runSteps } from "../../util/run-steps.ts";
import { LogTail } from "../log/log-tail.ts";
import { Applier } from "../state-machine/applier.ts";
import type { StateMachine } from "../state-machine/state-machine.ts";

/** Opens the state machine of a stopped node, as a normal start would. Throws `program-too-old`. */
export function openApplier(storage: DurableStorage, log: LogStore, stateMachine: StateMachine): Applier {
  return runSteps(openingApplier(storage, log, stateMachine));
}

/** A stepwise version of `openApplier`. */
export function* openingApplier(
  storage: DurableStorage,
  log: LogStore,
  stateMachine: StateMachine,
): Generator<void, Applier> {
  const fail = (error: unknown) => {
    throw error;
  };
  const applier = new Applier(storage, stateMachine, log, new LogTail(log), {
    fail,
    // If the state cannot be stored, the log is not compacted, so nothing is lost.
    cannotStore: () => undefined,
    cannotCopy: fail,
  });
  yield* applier.opening({ isOffline: true });
  checkProgram(applier);
  return applier;
}

/**
 * Applies the whole log, including entries that may be uncommitted. `each` is called after each batch, so that it can flush.
 * Throws `program-too-old`.
 */
export function applyAll(log: LogStore, applier: Applier, each: () => void = () => undefined): void {
  applier.commitTo(log.lastIndex);
  while (applier.isBehind) {
    applier.applySome(0, () => undefined);
    each();
  }
  checkProgram(applier);
}

function checkProgram({ problem }: Applier): void {
  if (problem === null) return;
  const message = `this program is too old for the data (${problem}): use a newer one`;
  throw new RaftLiteError("program-too-old", message);
}
