import { LAST_ANSWER_MS, MEMBER_IDS, SILENCE_MS } from "../../shared/groups/defaults.ts";
import { parametersOf, timeoutMs } from "../../shared/http/parameters.ts";
import { jsonText } from "../../shared/http/reply.ts";
import { beginsWithMember, mentionsMember } from "../../shared/protocol/released-texts.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { withTimeout } from "../platform/with-timeout.ts";
import { GROUP_TIMEOUT_MS } from "./defaults.ts";
import { forwardToGroup, forwardToMember } from "./forward.ts";
import type { GroupTarget } from "./handle.ts";

/**
 * Handles GET /g/NAME/health. Returns a healthy member's response, with a warning that names each unhealthy member. Each
 * member is queried directly, because a quiesced group has no heartbeats, so one member would not know that another is down.
 */
export async function groupHealth(target: GroupTarget, request: Request, base: string): Promise<Response> {
  const deadline = Date.now() + timeoutMs({ parameters: parametersOf(request.url) }, GROUP_TIMEOUT_MS);
  const reply = await forwardToGroup(target, request, base);
  if (reply.status !== 200) return reply;
  const health = fieldsOf(parseJson(await reply.text()));
  const own = typeof health.warning === "string" ? [health.warning] : [];
  const isNamed = (id: string) => own.some((warning) => mentionsMember(warning, id));
  const others = MEMBER_IDS.filter((id) => id !== health.node && !isNamed(id));
  // A silent member may have used up a part of the timeout already.
  const limitMs = Math.min(SILENCE_MS, Math.max(LAST_ANSWER_MS, deadline - Date.now()));
  const problems = await Promise.all(others.map((id) => problemOf(target, id, request, base, limitMs)));
  const warnings = [...own, ...problems.filter((problem) => problem !== null)];
  const headers = new Headers(reply.headers);
  headers.delete("content-length");
  const body = warnings.length === 0 ? health : { ...health, warning: warnings.join("; ") };
  return new Response(jsonText(body), { headers });
}

async function problemOf(
  target: GroupTarget,
  id: string,
  request: Request,
  base: string,
  limitMs: number,
): Promise<string | null> {
  const { refusals } = target.stubs;
  const silent = () => `member ${id} is not responding${refusals.has(id) ? ` (${refusals.get(id)})` : ""}`;
  if (refusals.has(id)) return silent();
  const ask = async () => {
    const headers = new Headers(request.headers);
    headers.set("accept", "application/json");
    const reply = await forwardToMember(target, id, new Request(request.url, { headers }), base);
    const { detail } = fieldsOf(parseJson(await reply.text()));
    if (reply.status < 500) return null;
    const why = typeof detail === "string" ? detail : `it responded with status ${reply.status}`;
    return beginsWithMember(why, id) ? why : `member ${id} is not healthy: ${why}`;
  };
  const problem = await withTimeout(limitMs, ask().catch(silent));
  return problem === undefined ? silent() : problem;
}
