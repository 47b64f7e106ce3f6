import type { LogIndex, Work } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { LogStore } from "../../storage/log-store.ts";

/** The stored state with which a node starts. Valid only during the call to `NodeRecorder.opened`. */
export type Opening = Pick<
  LogStore,
  | "id"
  | "storeId"
  | "boot"
  | "hardState"
  | "start"
  | "lastIndex"
  | "runs"
  | "applied"
  | "knownCommitted"
  | "configurations"
  | "clusterId"
  | "read"
>;

/**
 * Records what a node does, so that it can be checked afterwards. It is called synchronously and in the order of
 * events, so it must be fast and must not throw.
 */
export interface NodeRecorder {
  /**
   * Called first in each incarnation, once the incarnation is durably recorded. A node that installs a snapshot restarts in
   * the same process. `opened` is then called again, and the earlier incarnation makes no further calls.
   */
  opened(opening: Opening): void;
  /**
   * Reports the core's work for one turn, before it is executed. `entries` are the entries of `work.persist` in their
   * stored form.
   */
  worked(work: Work, entries: readonly LogEntry[]): void;
  /** Every `persist` up to this number is durable. The messages that waited for these writes have not been sent yet. */
  durable(number: number): void;
  /** The state machine has applied everything up to `index`. */
  applied(index: LogIndex): void;
  /** Reports that `reads` linearizable reads were served. `readIndex` is the read index of the newest one. */
  served(readIndex: LogIndex, reads: number): void;
  /** Reports that a storage write has stalled: it has taken longer than an election timeout. */
  stalled(): void;
  /** The node has shut down on request. */
  stopped(): void;
  /** The node has failed. */
  failed(error: unknown): void;
}
