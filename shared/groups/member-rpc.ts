import { RaftLiteError } from "../errors.ts";
import type { Command } from "../node/state-machine/command.ts";
import type { MethodAnswer } from "../protocol/object-calls.ts";
import type { CallId } from "../storage/entry.ts";
import type { MemberReply } from "./attempts.ts";

/** What the Worker and the other members ask a member by RPC. None of it can be called from outside. */

export interface CommandRequest {
  readonly command: Command;
  readonly call: CallId;
}

export type HandleRequest =
  | CommandRequest
  /** A read of the program's state machine, by its name. */
  | { readonly read: string; readonly argument: unknown; readonly isRemote?: true }
  /** A read of whether the group's object has an alarm. */
  | { readonly hasAlarm: true };

/** An error travels as plain data, because RPC does not keep its class. */
export type MemberAnswer = (
  | { readonly value: unknown; readonly error?: undefined }
  | { readonly error: Pick<RaftLiteError, "code" | "message" | "status" | "details"> }
) & {
  /** The log's time, if the answer is the result of an entry. */
  readonly time?: number | undefined;
  /** Replaces `value` for a read with `isRemote`. Members of earlier releases answer as to any read. */
  readonly remote?: MethodAnswer;
};

export interface MemberRpc {
  /** Rejects only when the platform fails. */
  raftAsk(request: HandleRequest, timeoutMs: number): Promise<MemberAnswer>;
  /** Whether the member has no tables. null: it is stopped or cut off. `depth`: how deep this call is nested. */
  raftIsBlank(depth: number): Promise<boolean | null>;
}

export function errorAnswer({ code, message, status, details }: RaftLiteError): MemberAnswer {
  return { error: { code, message, status, details } };
}

/** The answer as `Failover` reads it. */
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
