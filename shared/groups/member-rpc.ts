import { RaftLiteError } from "../errors.ts";
import type { MethodAnswer } from "../protocol/object-calls.ts";
import { publicMessage } from "../protocol/program-failure.ts";
import type { Command } from "../replica/state-machine/command.ts";
import type { IdempotencyKey } from "../storage/entry.ts";
import type { MemberReply } from "./attempts.ts";

/** The RPCs that a group's member receives from the routing Worker and from other members. External clients cannot call them. */

export interface CommandRequest {
  readonly command: Command;
  readonly call: IdempotencyKey;
}

export type HandleRequest =
  | CommandRequest
  /** Runs the state machine's read function whose name is `read`. */
  | { readonly read: string; readonly argument: unknown; readonly isRemote?: true }
  /** Reads whether the group's replicated object (`defineObject`) has an alarm set. */
  | { readonly hasAlarm: true }
  /** Reads the object's export, which is null if no state is stored. */
  | { readonly exportState: true }
  /** Creates the member's tables if necessary. If the group is new, proposes this index for its first entry. */
  | { readonly createAt: number }
  /** Creates the group if necessary. Returns the id of a leader that a quorum has just confirmed. */
  | { readonly findLeader: true }
  /** From a peer that proposes this first index. Returns the receiver's own choice (first-index.ts). */
  | { readonly proposeFirstIndex: number }
  /** From a peer: what it knows about the group's backups. Returns what the receiver knows. */
  | { readonly backupProgress: BackupProgress }
  /** true: the leader holds the group's commands, and returns a `HeldState`. false: it ends the hold. */
  | { readonly holdCommands: boolean }
  /** Like `importState`, for an export with a guard (`guardImport`). */
  | { readonly restoreState: Uint8Array; readonly call: IdempotencyKey }
  /** Replaces the object's state with an export. Only the leader accepts it. */
  | { readonly importState: Uint8Array; readonly call: IdempotencyKey };

/** An object's export, which is null if no state is stored, and the applied index at which it was read. */
export interface HeldState {
  readonly bytes: Uint8Array | null;
  readonly index: number;
}

/** How far a group's scheduled backups have come. Members store it under these names. Times are milliseconds since the epoch. */
export interface BackupProgress {
  /** Every change up to this log index is in a backup. */
  readonly index: number;
  /** The time of the last backup, or 0. */
  readonly time: number;
  /** When the last attempt ended, or 0. */
  readonly triedAt: number;
  /** If that attempt failed, when the failures began. */
  readonly failingSince: number | null;
}

/** A member's response: a value or an error. The error is sent as plain data, because Workers RPC does not preserve its class. */
export type MemberAnswer = (
  | { readonly value: unknown; readonly error?: undefined }
  | { readonly error: Pick<RaftLiteError, "code" | "message" | "status" | "details"> }
) & {
  /** The timestamp of the log entry that produced this answer, if there is such an entry. */
  readonly time?: number | undefined;
  /** The encoded result of a read that another process has requested (`isRemote`). */
  readonly remote?: MethodAnswer;
};

export interface MemberRpc {
  /** Executes a command or a read. Errors are returned in the answer; the promise rejects only if the platform fails. */
  raftAsk(request: HandleRequest, timeoutMs: number): Promise<MemberAnswer>;
  /** Returns whether the member has no tables, or null if it is stopped or cut off. `depth` is this RPC's nesting depth. */
  raftIsBlank(depth: number): Promise<boolean | null>;
}

export function errorAnswer({ code, message, status, details }: RaftLiteError): MemberAnswer {
  return { error: { code, message, status, details } };
}

/** Converts a member's answer to the reply type that `Failover` uses. */
export function replyOf(answer: MemberAnswer): MemberReply<MemberAnswer> {
  const { error, time } = answer;
  if (error === undefined) return { answer, time };
  const { outcome, applied, time: refusedAt } = error.details;
  const problem = { code: error.code, status: error.status, outcome, applied };
  // A rejection of the idempotency key's expiry carries the group's clock in `details.time`. Such a rejection is a 503 whose
  // command was not applied. Check both, because an error from the user's handler may have an unrelated `time` in its details.
  const isMisdated = error.status === 503 && applied !== true && typeof refusedAt === "number";
  return { answer, problem, time: isMisdated ? refusedAt : time };
}

export function valueOrThrow(answer: MemberAnswer): unknown {
  if (answer.error === undefined) return answer.value;
  const { code, status, details } = answer.error;
  throw new RaftLiteError(code, publicMessage(answer.error), { status, details });
}
