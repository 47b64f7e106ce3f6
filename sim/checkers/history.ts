import type { NodeApi } from "../../shared/node/api.ts";
import type { RequestOptions } from "../../shared/replica/requests.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { Counts } from "../counts.ts";
import type { CommittedLog } from "../invariants/committed-log.ts";
import type { Report } from "../invariants/violation.ts";
import type { Random } from "../random.ts";

/** A client command or read. `name` identifies the operation in messages. */
export type Operation<Machine extends StateMachine> =
  | {
      readonly type: "command";
      readonly name: string;
      readonly schema: number;
      readonly bytes: Uint8Array;
    }
  | {
      readonly type: "read";
      readonly name: string;
      /** Called when the node has applied everything that was committed before the read began. */
      readonly read: (machine: Machine) => unknown;
      /** Overrides the wait that precedes `read`. The default is `node.read(options)`, which makes the read linearizable. */
      readonly settle?: (node: ReadingNode, machine: Machine, options: RequestOptions) => Promise<unknown>;
      /** `settle` may take this many virtual milliseconds longer than the timeout in `options`. */
      readonly waitMs?: number;
    };

/** The node's methods that a read may use. */
export type ReadingNode = Pick<NodeApi, "read" | "wait" | "undecided" | "renew">;

export type Outcome =
  /** The operation succeeded. `index` is the log index of a command, and null for a read. */
  | { readonly type: "ok"; readonly result: unknown; readonly index: number | null }
  /** The operation was not executed, and never will be. `code` is the error code, if the node rejected it. */
  | { readonly type: "none"; readonly code?: string }
  /** The operation may have been executed, or may be executed later. */
  | { readonly type: "unknown" };

/**
 * One operation, as its client saw it. `invokedAt` and `endedAt` are not times, but positions in the global sequence of all
 * operations' starts and ends.
 */
export interface HistoryRecord<Op> {
  readonly client: number;
  readonly node: string;
  readonly operation: Op;
  readonly invokedAt: number;
  /** The position in the history at which the response arrived or the client gave up. Infinity while pending. */
  endedAt: number;
  outcome: Outcome;
  /** The incarnation of the node that accepted the operation, counting from 1. 0 if no node accepted it. */
  run: number;
  /**
   * For a successful read, the interval of virtual time from when the node knew that its state was current until it
   * responded. For a watch, this is the time spent waiting for a change, which shows whether the watch responded too late.
   */
  held: { readonly fromMs: number; readonly toMs: number } | null;
  /** The highest commit index of all nodes when the operation began, and when it ended. */
  readonly committedBefore: number;
  committedAfter: number;
}

/** Records the operations of all clients in a single global order. */
export class History<Op> {
  readonly records: HistoryRecord<Op>[] = [];
  #position = 0;
  /** How many operations were executed and answered. */
  answered = 0;

  invoke(client: number, node: string, operation: Op, committedBefore: number): HistoryRecord<Op> {
    const record: HistoryRecord<Op> = {
      client,
      node,
      operation,
      invokedAt: this.#position++,
      endedAt: Number.POSITIVE_INFINITY,
      outcome: { type: "unknown" },
      run: 0,
      held: null,
      committedBefore,
      committedAfter: Number.POSITIVE_INFINITY,
    };
    this.records.push(record);
    return record;
  }

  end(record: HistoryRecord<Op>, outcome: Outcome, committedAfter: number): void {
    record.outcome = outcome;
    record.endedAt = this.#position++;
    record.committedAfter = committedAfter;
    if (outcome.type === "ok") this.answered++;
  }
}

/** The interface that clients use to check timing guarantees while a simulation runs. */
export interface Stage {
  readonly log: CommittedLog;
  readonly counts: Counts;
  readonly report: Report;
  /** Returns the current virtual time, in milliseconds. */
  readonly now: () => number;
  /** The virtual time in which the fastest machine's clock advances by `localMs`. */
  readonly shortestMs: (localMs: number) => number;
  /**
   * Pauses and partitions `node`, provided that it is the leader and faults may be injected now. Returns whether the node
   * was paused.
   */
  readonly pauseLeader: (node: string, forMs: number) => boolean;
}

/** The clients of a simulation, and the checker of their history. */
export interface Clients<Machine extends StateMachine, Op extends Operation<Machine>> {
  readonly count: number;
  /** Called once, before the first operation. */
  begin?(stage: Stage): void;
  /**
   * Returns the next operation of `client`. Commands should be unique, because the checker finds few errors if it cannot
   * tell them apart.
   */
  next(client: number, random: Random): Op;
  /** Called with each operation when it completes, so that later operations can depend on its outcome. */
  answered?(record: HistoryRecord<Op>): void;
  /** An extra delay before `client` starts its next operation, in virtual milliseconds. */
  pauseMs?(client: number, random: Random): number;
  /**
   * Lists the sessions and timers that have yet to expire. The list must become empty once fault injection and client
   * requests have ended.
   */
  unfinished?(): readonly string[];
  /** Checks the history for linearizability. Returns a description of the violation, or null if there is none. */
  judge(history: readonly HistoryRecord<Op>[]): string | null;
  /** Checks the responses against the committed log, which clients do not see. Describes a mismatch, or returns null. */
  compare?(history: readonly HistoryRecord<Op>[], log: CommittedLog): string | null;
  /** Returns the state machine's whole state as text, which is used to compare replicas. */
  dump(machine: Machine): string;
}
