import type { MemberStatus } from "../../../shared/replica/messages.ts";
import type { JsonRequest } from "./http-json.ts";
import { requestJson } from "./http-json.ts";
import { failure } from "./reply-text.ts";

const LIST_TIMEOUT_MS = 10_000;

/** The members as the node at `url` reports them. Throws RaftLiteErrors. */
export function membersAt(url: string, token: string | null): Promise<readonly MemberStatus[]> {
  return requestMembers(url, "/v1/members", { token, timeoutMs: LIST_TIMEOUT_MS });
}

/** Sends a request whose response is the list of members. Throws RaftLiteErrors. */
export async function requestMembers(
  url: string,
  path: string,
  request: JsonRequest,
): Promise<readonly MemberStatus[]> {
  const reply = await requestJson(url + path, request);
  if (reply.status === 200 && Array.isArray(reply.body))
    return (reply.body as MemberStatus[]).map((member) => ({ ...member, version: member.version ?? null }));
  throw failure(url, reply);
}
