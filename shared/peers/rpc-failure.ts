import { isGatewayStatus } from "../protocol/gateway-status.ts";
import type { TransportReply } from "../replica/ports.ts";
import { TransportError } from "../replica/ports.ts";
import { fieldsOf, parseJson } from "../util/json.ts";

export interface RpcFailure {
  /** The problem, worded to follow the address in a sentence, such as "refuses connections". */
  readonly problem: string;
  /** The RPC got an error response other than those that indicate a stopped node (`isGatewayStatus`). */
  readonly isRefusal: boolean;
  /** There was a reply, if only from a proxy. */
  readonly isAnswer: boolean;
}

export interface FailedRpc {
  /** The RPC carried entries or commands. */
  readonly hasPayload: boolean;
  /** Returns the size of the RPC's request. */
  readonly bytes: () => number;
}

/** Returns the error code in a node's reply, or null if the reply has none, as when it comes from a proxy. */
export function errorCodeOf({ body }: TransportReply): string | null {
  const { code } = fieldsOf(typeof body === "string" ? parseJson(body) : undefined);
  return typeof code === "string" && /^[a-z-]{1,40}$/.test(code) ? code : null;
}

/** Describes the failure of an RPC whose reply is an error or is unreadable. */
export function failureOfReply(reply: TransportReply): RpcFailure {
  const { status } = reply;
  const problem = `answers with status ${status}`;
  // These statuses mean that the node is down. They come from a proxy, or from a node that is not running.
  if (isGatewayStatus(status)) return { problem, isRefusal: false, isAnswer: true };
  const code = errorCodeOf(reply);
  const detail = status === 200 ? ", but not as a node" : code === null ? "" : `, ${code}`;
  return { problem: problem + detail, isRefusal: true, isAnswer: true };
}

/** Describes the failure of an RPC that got no reply. */
export function failureOfError(error: unknown): RpcFailure {
  return { problem: problemOf(error), isRefusal: false, isAnswer: false };
}

function problemOf(error: unknown): string {
  const { failure, cause } = error instanceof TransportError ? error : { failure: "broken", cause: error };
  const { code } = (cause ?? {}) as { readonly code?: unknown };
  if (failure === "unresolved") return "has a name that cannot be resolved";
  if (failure === "refused") return "refuses connections";
  if (failure === "timeout" || code === "ETIMEDOUT") return "does not answer";
  if (typeof code !== "string" || code === "ECONNRESET" || code === "EPIPE") return "breaks off connections";
  return `cannot be called (${code})`;
}
