import type { NodeApi, RequestOptions } from "../../shared/node/api.ts";
import type { StateMachine } from "../../shared/node/state-machine/state-machine.ts";
import type { Counts } from "../counts.ts";
import type { CommittedLog } from "../invariants/committed-log.ts";
import type { Report } from "../invariants/violation.ts";
import type { Random } from "../random.ts";

/** A client's command or read. `name` identifies the operation in messages. */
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
      /** Replaces the step before `read`. Default: `node.read(options)`, which makes the read linearizable. */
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

/** One operation, as its client saw it. Positions are in one order of all invocations and endings. */
export interface HistoryRecord<Op> {
  readonly client: number;
  readonly node: string;
  readonly operation: Op;
  readonly invokedAt: number;
  /** The position in the history at which the response arrived or the client gave up. Infinity while pending. */
  endedAt: number;
  outcome: Outcome;
  /** The incarnation of the node that accepted the operation, counted from 1. 0 if no node accepted it. */
  run: number;
  /** For an answered read, in virtual time: since when the node knew that its state was current, and when it answered. */
  held: { readonly fromMs: number; readonly toMs: number } | null;
  /** The highest commit index of all nodes when the operation began, and when it ended. */
  readonly committedBefore: number;
  committedAfter: number;
}

/** All operations of all clients, in one order. */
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

/** What clients need to check timing guarantees while a simulation runs. */
export interface Stage {
  readonly log: CommittedLog;
  readonly counts: Counts;
  readonly report: Report;
  /** Virtual milliseconds. */
  readonly now: () => number;
  /** The virtual time in which the fastest machine's clock advances by `localMs`. */
  readonly shortestMs: (localMs: number) => number;
  /** Pauses a node behind a partition, if it leads and faults are allowed now. Returns whether it did. */
  readonly pauseLeader: (node: string, forMs: number) => boolean;
}

/** The clients of a simulation, and the checker of their history. */
export interface Clients<Machine extends StateMachine, Op extends Operation<Machine>> {
  readonly count: number;
  /** Called once, before the first operation. */
  begin?(stage: Stage): void;
  /** The next operation of `client`. Commands should differ from each other, or the checker can find little. */
  next(client: number, random: Random): Op;
  /** Called with every ended operation, in order: later operations may depend on it. */
  answered?(record: HistoryRecord<Op>): void;
  /** An extra pause of `client` before its next operation, in virtual milliseconds. */
  pauseMs?(client: number, random: Random): number;
  /** Lists the sessions and timers that have yet to expire. The list must become empty after the faults and the last request. */
  unfinished?(): readonly string[];
  /** Why the history is not linearizable; null if it is. */
  judge(history: readonly HistoryRecord<Op>[]): string | null;
  /** Checks the responses against the committed log, which clients do not see. Describes a mismatch, or returns null. */
  compare?(history: readonly HistoryRecord<Op>[], log: CommittedLog): string | null;
  /** The whole state, as text. Replicas are compared by it. */
  dump(machine: Machine): string;
}
