import type { StateMachine } from "../../shared/node/state-machine/state-machine.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import type { Witness } from "../invariants/monitor.ts";

/** So often the whole state is compared with the other replicas': a difference is found near the entry that caused it. */
const entriesPerDump = 16;
/** A state in memory up to this length is compared after every command, so that the report names the one at fault. */
const smallDumpCharacters = 4096;

/** The state machine `inner`, which reports what is applied, with which result, and its whole state from time to time. */
export function observeStateMachine(
  id: NodeId,
  inner: StateMachine,
  dump: () => string,
  witness: Witness,
): StateMachine {
  const { volatile = false, version = 1, since, snapshot, restore } = inner;
  let isSmall = volatile;
  const { neededEntries, forgetSome, copy, close, erase, stateTables } = inner;
  return {
    volatile,
    version,
    ...(stateTables && { stateTables }),
    ...(since && { since: (schema, bytes) => since.call(inner, schema, bytes) }),
    open(storage, applied, fail) {
      witness.opened(id, applied);
      inner.open(storage, applied, fail);
    },
    levelOf: (schema, bytes) => inner.levelOf?.(schema, bytes) ?? 1,
    followLevel: (level) => inner.followLevel?.(level),
    get leaderTimers() {
      return inner.leaderTimers;
    },
    get reclaimer() {
      return inner.reclaimer;
    },
    prepare: (entry) => inner.prepare?.(entry) ?? true,
    apply(entry) {
      const result = inner.apply(entry);
      witness.applied(id, entry, result);
      if (isSmall || entry.index % entriesPerDump === 0) {
        const text = dump();
        isSmall = volatile && text.length <= smallDumpCharacters;
        witness.dumped(id, entry.index, text);
      }
      return result;
    },
    flush: () => inner.flush(),
    ...(snapshot && { snapshot: () => snapshot.call(inner) }),
    ...(neededEntries && { neededEntries: (upTo) => neededEntries.call(inner, upTo) }),
    ...(forgetSome && { forgetSome: (upTo) => forgetSome.call(inner, upTo) }),
    ...(copy && { copy: () => copy.call(inner) }),
    ...(close && { close: () => close.call(inner) }),
    ...(erase && { erase: (storage, index) => erase.call(inner, storage, index) }),
    ...(restore && { restore: (parts) => restore.call(inner, parts) }),
    deletes: (schema, bytes) => inner.deletes?.(schema, bytes) ?? false,
    describe: (schema, bytes) => inner.describe(schema, bytes),
  };
}
