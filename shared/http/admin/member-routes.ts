import { checkedCallOf } from "../call.ts";
import type { RouteContext, RoutedRequest, RouteHandler } from "../context.ts";
import { requestOptions } from "../parameters.ts";
import { jsonReply } from "../reply.ts";

/** GET /v1/members: all members, as the leader sees them. Any node answers. */
export function membersRoute(context: RouteContext): RouteHandler {
  return (request) => answer(context, request, null);
}

/** DELETE /v1/members/ID: removes the member, then responds with the remaining members. */
export function removeMemberRoute(context: RouteContext): RouteHandler {
  return (request) => answer(context, request, request.params.id ?? "");
}

async function answer({ node, host, audit }: RouteContext, request: RoutedRequest, remove: string | null) {
  if (remove !== null) checkedCallOf(request.parameters, request.headers);
  const members = node.members(remove, requestOptions(request).timeoutMs);
  if (remove !== null) audit?.(request, { op: "remove-member", member: remove }, members);
  return jsonReply(host, await members);
}
