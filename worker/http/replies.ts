import type { ErrorCode } from "../../shared/error-codes.ts";
import type { MemberReply } from "../../shared/groups/attempts.ts";
import { PROBLEM_TYPE } from "../../shared/http/reply.ts";
import { TIME_HEADER } from "../../shared/protocol/idempotency-key.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import type { PlatformSocket } from "../platform/platform-types.ts";
import { LEADER_HEADER, LEADERLESS_HEADER, NOT_RUNNING_HEADER } from "./headers.ts";

/**
 * Reads what a member's response means for failover. An error's body is read at once, because failover depends on its content, and
 * the error may be kept while other members are tried.
 */
export async function readReply(given: Response): Promise<MemberReply<Response>> {
  const { status, headers } = given;
  const time = headers.has(TIME_HEADER) ? Number(headers.get(TIME_HEADER)) : undefined;
  const isProblem = headers.get("content-type") === PROBLEM_TYPE;
  if (status < 400 || !(isProblem || status >= 500 || headers.get("content-type")?.startsWith("text/plain")))
    return { answer: bare(given), time };
  const text = await given.text();
  const {
    code = headers.get("raft-code"),
    outcome = headers.get("raft-outcome"),
    applied,
  } = fieldsOf(isProblem ? parseJson(text) : null);
  return {
    answer: bare(given, text),
    problem: { code: String(code) as ErrorCode, status, outcome, applied },
    time,
  };
}

/** Returns the response without the internal headers. */
export function bare(reply: Response, body: BodyInit | null = reply.body): Response {
  const copy = new Response(body, reply);
  copy.headers.delete(LEADER_HEADER);
  copy.headers.delete(LEADERLESS_HEADER);
  copy.headers.delete(NOT_RUNNING_HEADER);
  return copy;
}

/** Releases a response that the client will not get. */
export function discard(reply: Response): void {
  const { webSocket } = reply as { readonly webSocket?: (PlatformSocket & { accept(): void }) | null };
  webSocket?.accept();
  webSocket?.close(1000, "another member responded");
  reply.body?.cancel().catch(() => undefined);
}
