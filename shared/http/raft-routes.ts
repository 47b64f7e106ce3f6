import type { SingleMessageType } from "../membership/single-message.ts";
import type { ExchangeReply } from "../peers/wire/exchange.ts";
import { decodeUtf8 } from "../util/decode-text.ts";
import type { RouteContext, RoutedRequest, RouteHandler } from "./context.ts";
import { readBody } from "./context.ts";
import { wholeRequest } from "./host.ts";
import { httpError } from "./http-error.ts";
import { bodyText } from "./json.ts";
import { RAFT_BODY_LIMIT_BYTES } from "./limits.ts";
import { PROBLEM_TYPE } from "./reply.ts";

/** POST /raft: the RPC between nodes. The request and the response each carry a batch of messages. */
export function exchangeRoute(context: RouteContext): RouteHandler {
  const { node, host } = context;
  return (request) => take(context, request, (body) => node.exchange(body, host.callerOf?.(request)));
}

/** POST /requestVote and similar routes: each accepts a single RPC under its name in the Raft paper, for curl and for teaching. */
export function singleRoute(context: RouteContext, type: SingleMessageType): RouteHandler {
  return (request) => take(context, request, (body) => context.node.single(type, body));
}

/** POST /installSnapshot always fails with 501. Leaders do not push snapshots; a follower requests one through POST /raft. */
export function snapshotRoute(): RouteHandler {
  return () => {
    const message =
      "this route does not accept snapshots: followers request them from the leader with POST /raft";
    throw httpError(501, "snapshots-not-supported", message, { outcome: "none" });
  };
}

async function take(
  context: RouteContext,
  request: RoutedRequest,
  hand: (body: string) => Promise<ExchangeReply>,
): Promise<Response> {
  const body = await readBody(context, request, RAFT_BODY_LIMIT_BYTES);
  const reply = await hand(bodyText(body, decodeUtf8));
  if (reply.peer !== null) context.onPeerRequest(wholeRequest(context.host, request), reply.peer);
  const type = reply.status < 400 ? "application/json" : PROBLEM_TYPE;
  return context.host.respond(reply.body, { status: reply.status, headers: { "content-type": type } });
}
