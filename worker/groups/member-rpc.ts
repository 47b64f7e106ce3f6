import { RaftLiteError } from "../../shared/errors.ts";
import type { Command } from "../../shared/node/state-machine/command.ts";
import type { CallId } from "../../shared/storage/entry.ts";

/** What the Worker and the other members ask a member by RPC. None of it can be called from outside. */

export type HandleRequest =
  | { readonly command: Command; readonly call: CallId }
  /** A read of the program's state machine, by its name. */
  | { readonly read: string; readonly argument: unknown };

/** An error travels as plain data, because RPC does not keep its class. */
export type MemberAnswer =
  | { readonly value: unknown; readonly error?: undefined }
  | { readonly error: Pick<RaftLiteError, "code" | "message" | "status" | "details"> };

export interface MemberRpc {
  /** Rejects only when the platform fails. */
  raftAsk(request: HandleRequest, timeoutMs: number): Promise<MemberAnswer>;
  /** Whether the member has no tables. null: it is stopped or cut off. `depth`: how deep this call is nested. */
  raftIsBlank(depth: number): Promise<boolean | null>;
}

export function errorAnswer({ code, message, status, details }: RaftLiteError): MemberAnswer {
  return { error: { code, message, status, details } };
}

export function valueOrThrow(answer: MemberAnswer): unknown {
  if (answer.error === undefined) return answer.value;
  const { code, message, status, details } = answer.error;
  throw new RaftLiteError(code, message, { status, details });
}
