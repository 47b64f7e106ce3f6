import { RaftLiteError } from "../errors.ts";
import type { Command } from "../node/state-machine/command.ts";
import type { MethodAnswer } from "../protocol/object-calls.ts";
import type { CallId } from "../storage/entry.ts";
import type { MemberReply } from "./attempts.ts";

/** The RPCs that a member receives from the Worker and from other members. External clients cannot call them. */

export interface CommandRequest {
  readonly command: Command;
  readonly call: CallId;
}

export type HandleRequest =
  | CommandRequest
  /** A read of the program's state machine, by its name. */
  | { readonly read: string; readonly argument: unknown; readonly isRemote?: true }
  /** Reads whether the group's object has an alarm. */
  | { readonly hasAlarm: true };

/** An error travels as plain data, because RPC does not keep its class. */
export type MemberAnswer = (
  | { readonly value: unknown; readonly error?: undefined }
  | { readonly error: Pick<RaftLiteError, "code" | "message" | "status" | "details"> }
) & {
  /** The log's time, if the answer is the result of an entry. */
  readonly time?: number | undefined;
  /** Replaces `value` for a read with `isRemote`. Members of earlier releases ignore `isRemote` and set `value`. */
  readonly remote?: MethodAnswer;
};

export interface MemberRpc {
  /** Rejects only when the platform fails. */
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
  // A handler's details may have a `time` of their own.
  const isMisdated = error.status === 503 && applied !== true && typeof refusedAt === "number";
  return { answer, problem, time: isMisdated ? refusedAt : time };
}

export function valueOrThrow(answer: MemberAnswer): unknown {
  if (answer.error === undefined) return answer.value;
  const { code, message, status, details } = answer.error;
  throw new RaftLiteError(code, message, { status, details });
}
