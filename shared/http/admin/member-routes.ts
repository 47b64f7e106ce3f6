import { checkedCallOf } from "../call.ts";
import type { RouteContext, RoutedRequest, RouteHandler } from "../context.ts";
import { shown } from "../host-view.ts";
import { checkBodiless, checkWrite, PATH_ONLY, TRANSFER } from "../kv/known-names.ts";
import { badParameter, requestOptions } from "../parameters.ts";
import { jsonReply } from "../reply.ts";

/** GET /v1/members: all members, as the leader sees them. Any node answers. */
export function membersRoute(context: RouteContext): RouteHandler {
  return (request) => answer(context, request, null);
}

/** DELETE /v1/members/ID: removes the member, then responds with the remaining members. */
export function removeMemberRoute(context: RouteContext): RouteHandler {
  return (request) => answer(context, request, request.params.id ?? "");
}

/** POST /v1/operator/raft/transfer-leader[?id=ID], as in Consul. Responds once the new leader leads. */
export function transferRoute({ node, host, audit }: RouteContext): RouteHandler {
  return async (request) => {
    checkWrite(request, TRANSFER);
    await checkBodiless(host, request, TRANSFER);
    checkedCallOf(request.parameters, request.headers);
    // To ignore `?ID=B` would move leadership to any voter.
    const ids = [...request.parameters].filter(([name]) => name.toLowerCase() === "id");
    if (ids.length > 1) throw badParameter("id", "the parameter id is repeated; name one member");
    const to = ids[0]?.[1] || null;
    const done = node.members({ transferTo: to }, requestOptions(request).timeoutMs);
    audit?.(request, { op: "transfer-leader", member: to }, done);
    await done;
    return jsonReply(host, { Success: true });
  };
}

async function answer(
  { node, host, view, audit }: RouteContext,
  request: RoutedRequest,
  remove: string | null,
): Promise<Response> {
  if (remove !== null) {
    checkWrite(request, PATH_ONLY);
    await checkBodiless(host, request, PATH_ONLY);
    checkedCallOf(request.parameters, request.headers);
  }
  const members = node.members(remove, requestOptions(request).timeoutMs);
  if (remove !== null) audit?.(request, { op: "remove-member", member: remove }, members);
  return jsonReply(host, shown(view, request, await members));
}
