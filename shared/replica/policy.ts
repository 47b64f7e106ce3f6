import type { RaftLiteError } from "../errors.ts";
import type { IdempotencyKey } from "../protocol/idempotency-key.ts";
import type { NodeId } from "../raft/types.ts";
import type { CommandBytes, Payload } from "../storage/entry.ts";
import type { Metric } from "./observe/metrics.ts";
import type { CommandOutcome, ReadOptions, ReadPoint, RequestOptions } from "./requests.ts";
import type { Appended } from "./writes/appender.ts";

/**
 * The rules of one kind of state machine for its commands and reads. Every member is optional. Without any, commands are
 * appended as they are, which is the policy of a user's own `StateMachine`.
 */
export interface Policy {
  // ---- accepting a command, at the client's node ----

  /** Executes a command that has no idempotency key. Call `accept` for each attempt. */
  execute?(
    options: RequestOptions,
    accept: (options: RequestOptions) => Promise<CommandOutcome>,
  ): Promise<CommandOutcome>;
  /** Returns the error for a new command with this idempotency key, or null. */
  refusalOf?(call: IdempotencyKey): RaftLiteError | null;
  /** Whether commands of this schema are neither sent nor stored. They have no size limit, and no peer may forward one. */
  isLocal?(schema: number): boolean;
  /** Returns a check that the current state must pass before the cluster version rises to this one, or null. It throws. */
  checkBefore?(clusterVersion: number): (() => void) | null;

  // ---- appending it, at the leader ----

  /** Turns a command into entries. `awaitedBy` is the follower whose client waits. Default: `Appender.append`. */
  append?(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended;
  /** Returns the result for a command that `append` has refused for this reason, or undefined if it should be sent again. */
  resultOf?(reason: string, command: CommandBytes): unknown;
  /** Estimates how many things a command changes, to bound the work that waits to be applied. Never throws. */
  changesIn?(command: CommandBytes): number;
  /** Whether a short command may take long to apply, because it may make more than `maxChanges`. Never throws. */
  isLarge?(command: CommandBytes, maxChanges: number): boolean;
  /** Set if `append` runs the user's code. It then paces commands instead of `changesIn`. */
  readonly handlers?: HandlerPace;

  // ---- reading ----

  /** Completes a linearizable read whose read index is applied. `deadline` is in monotonic time. */
  prepareRead?(options: ReadOptions, deadline: number): PreparedRead | Promise<PreparedRead> | undefined;
  metrics?(): Metric[];
}

export type PreparedRead = Omit<ReadPoint, "ordinal" | "term" | "leader">;

/** Tells the router when the leader may run the next handler. */
interface HandlerPace {
  /** The total cost of the handlers so far (state-machine/work.ts). */
  readonly work: number;
  /** Backpressure: too many changes are unapplied. All commands stay queued, including forwarded ones. */
  readonly isPaused: boolean;
  /**
   * A barrier: a handler would see stale state until earlier entries are applied. This node's own commands stay queued.
   * Forwarded ones are refused, and their senders retry.
   */
  readonly isWaiting: boolean;
}
