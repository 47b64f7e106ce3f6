import { CLUSTER_VERSION_WITH_GROUPS } from "../../raft/cluster-version.ts";
import type { LogIndex } from "../../raft/types.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { NeededEntries } from "../../storage/log-sweep.ts";
import type { DurableStorage } from "../../storage/port.ts";
import type { CommandDedup } from "../dedup/command-dedup.ts";
import type { Persistence } from "./persistence.ts";
import type { StateMachine } from "./state-machine.ts";

interface EraserParts {
  readonly storage: DurableStorage;
  readonly stateMachine: StateMachine;
  readonly log: LogStore;
  readonly persistence: Persistence;
  readonly dedup: CommandDedup;
  /** See `ApplierHooks`. */
  readonly erasing: ((index: LogIndex) => void) | undefined;
}

const NONE_NEEDED: NeededEntries = Object.assign(() => false, { erases: true });

/** Executes the deletion of a group (storage/deletion.ts) for the applier. */
export class Eraser {
  readonly #parts: EraserParts;
  /** The entry that was last passed to `admits`, if it is a deletion. */
  #deletion: LogEntry | null = null;

  constructor(parts: EraserParts) {
    this.#parts = parts;
  }

  /**
   * Notes whether the next entry is a deletion, and returns whether it may be applied now. `clusterVersion` is the cluster
   * version before that entry.
   */
  admits(entry: LogEntry, clusterVersion: number): boolean {
    const isDeletion =
      entry.data.schema === DELETION_SCHEMA &&
      clusterVersion >= CLUSTER_VERSION_WITH_GROUPS &&
      "erase" in this.#parts.stateMachine;
    this.#deletion = isDeletion ? entry : null;
    return !this.awaitsWrite;
  }

  /** Whether the entry is a group's deletion. Valid only for the entry that was last passed to `admits`. */
  isDeletion(entry: LogEntry): boolean {
    return entry === this.#deletion;
  }

  /**
   * Whether a group's deletion must wait until its entry is in this node's stored log. Other nodes can commit an entry
   * before this node has written it. `erase` stores the applied index at once, and that index must not point past the stored
   * log.
   */
  get awaitsWrite(): boolean {
    const entry = this.#deletion;
    if (entry === null) return false;
    const { log } = this.#parts;
    return entry.index > log.lastIndex || log.termAt(entry.index) !== entry.term;
  }

  /**
   * Erases the state, and all commands and results before this entry, in one transaction. So a restart finds either nothing
   * erased, and applies the entry again, or everything erased.
   */
  erase(entry: LogEntry, result: unknown): void {
    const { storage, stateMachine, log, persistence, dedup, erasing } = this.#parts;
    const { index, term, data } = entry;
    dedup.calls.eraseResults();
    dedup.record(entry, result);
    erasing?.(index - 1);
    persistence.takeInitial?.(index, term, dedup);
    storage.transactionSync(() => {
      stateMachine.erase?.(storage, index);
      persistence.flush?.();
      dedup.flush(data.time);
      log.saveApplied(Math.max(index, log.applied));
      for (let reached = 0; reached < index - 1;) reached = log.sweep(reached, index - 1, NONE_NEEDED);
    });
    persistence.reopen?.(index);
  }
}
