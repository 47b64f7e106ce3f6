import type { RaftLiteError } from "../../errors.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import type { IdempotencyKey } from "../../storage/entry.ts";
import type { CommandOutcome } from "../requests.ts";
import type { OpenRpc } from "./open-rpcs.ts";

/**
 * Where the newest attempt of a command stands. A failed attempt leads back to `queued`.
 *
 *     queued → taken → sent → appended or applied     at a follower
 *     queued → taken → appended                       at the leader
 */
export type Attempt =
  /** Waits in the `UnsentQueue`. */
  | { readonly type: "queued" }
  /** Outside that queue: about to enter it, to be appended or forwarded in this loop turn, or already answered. */
  | { readonly type: "taken" }
  /** Sent to a leader that has not answered yet. The wait for its answer began at `since`. */
  | { readonly type: "sent"; readonly rpcId: number; since: number }
  /**
   * In a leader's log. It is lost if a different entry is applied at its index, or an entry of a later term at an earlier
   * index.
   */
  | { readonly type: "appended"; readonly index: LogIndex; readonly term: Term }
  /** The leader has already applied the command, so it cannot be lost. */
  | { readonly type: "applied" };

export const QUEUED: Attempt = { type: "queued" };
export const TAKEN: Attempt = { type: "taken" };

/** A command as a client of this node has passed it. */
export interface NewCommand {
  readonly schema: number;
  readonly bytes: Uint8Array;
  /** How much the command counts against the limit on waiting bytes. */
  readonly size: number;
  readonly deadline: number;
  /** false: the command is never forwarded. Only this node may append it, as leader. */
  readonly forward: boolean;
  /** The client's idempotency key. */
  readonly call?: IdempotencyKey | undefined;
  readonly resolve: (outcome: CommandOutcome) => void;
  readonly reject: (error: RaftLiteError) => void;
}

/** `attempt` decides what happens next. `openRpcs` and `proposed` cover all attempts, and decide a failure's outcome. */
export interface PendingCommand extends NewCommand {
  readonly sequence: number;
  attempt: Attempt;
  /** The Forward RPCs that may have put the command into a log, or may still do so. */
  openRpcs: readonly OpenRpc[];
  /** Whether this node has ever appended the command as leader. */
  proposed: boolean;
}
