import type { MemberAttempt } from "../../shared/groups/attempts.ts";
import { unansweredError } from "../../shared/groups/attempts.ts";
import { repeatAfterReload } from "../../shared/groups/reload.ts";
import { callInHeader, callInTimeout, ignoresKeyHeader, KEY_HEADER } from "../../shared/http/call.ts";
import { retryStatusOf } from "../../shared/http/consul/retry-status.ts";
import { CLIENT_BODY_LIMIT_BYTES, checkContentLength } from "../../shared/http/limits.ts";
import { parametersOf, timeoutMs as timeoutOf } from "../../shared/http/parameters.ts";
import { jsonText, PROBLEM_TYPE } from "../../shared/http/reply.ts";
import { splitTimeout } from "../../shared/protocol/idempotency-key.ts";
import type { IdempotencyKey } from "../../shared/storage/entry.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { drain, drainingHost } from "../http/drain.ts";
import { CALL_HEADER, PATH_HEADER, WATCH_HEADER } from "../http/headers.ts";
import { bare, discard, readReply } from "../http/replies.ts";
import type { WatchTerms } from "../http/requests.ts";
import {
  ACKS_PARAMETER,
  isRead,
  VALID_UNTIL_PARAMETER,
  WATCH_PATH,
  waitOf,
  withParameters,
} from "../http/requests.ts";
import { GROUP_TIMEOUT_MS } from "./defaults.ts";
import type { GroupTarget } from "./handle.ts";

/** Forwards a client's request to a group's members. The request's path is relative to a member; `base` is the removed prefix. */

/** Forwards the request to any member that can serve it. */
export async function forwardToGroup(target: GroupTarget, request: Request, base: string): Promise<Response> {
  const parameters = parametersOf(request.url);
  const timeoutMs = timeoutOf({ parameters }, GROUP_TIMEOUT_MS);
  // If the client's timeout has no unit, forward it without one. A member recognises Raft Lite's own client by the missing
  // unit, and responds to its reads with the whole store's index (`wantsStoreIndex` in kv-parameters.ts).
  const unit = /^\d+$/.test(splitTimeout(parameters.get("timeout") ?? "").timeout) ? "" : "ms";
  const waitMs = waitOf(request);
  const init = await repeatable(request, base);
  // Remove the user agent. A member would respond to Patroni and Go clients with 500 instead of 503 (retry-status.ts), but
  // failover needs the 503 to recognise an unavailable member.
  init.headers.delete("user-agent");
  const send = async ({ member, call, signal, ...limits }: MemberAttempt) => {
    const url = withParameters(request.url, {
      timeout: `${limits.timeoutMs}${unit}`,
      ...(waitMs !== null && { wait: `${Math.max(1, limits.waitMs)}ms` }),
    });
    const asked = withCall(new Request(url, { ...init, signal }), call);
    return await readReply(await target.stubs.stubOf(member).fetch(asked));
  };
  const { name, failover } = target;
  const isWrite = !isRead(request);
  const reply = await failover.ask({
    name,
    isWrite,
    // The member checks the header, because only it knows whether the request writes.
    call: isWrite ? (callInTimeout(parameters) ?? callInHeader(request.headers)) : undefined,
    timeoutMs,
    waitMs: waitMs ?? 0,
    signal: request.signal,
    send,
    discard,
  });
  return await withStatus(reply, retryStatusOf(request, reply.status));
}

/** Opens a watch at whichever member can serve it. `watched`: see watched-read.ts. */
export function openWatch(
  { name, stubs, failover }: GroupTarget,
  watched: string,
  { hasAcks, validUntil }: WatchTerms = { hasAcks: false },
): Promise<Response> {
  const headers = { upgrade: "websocket", [WATCH_HEADER]: watched };
  const send = async ({ member, timeoutMs, signal }: MemberAttempt) => {
    const query = new URLSearchParams({ timeout: `${timeoutMs}ms` });
    if (hasAcks) query.set(ACKS_PARAMETER, "1");
    if (validUntil !== undefined) query.set(VALID_UNTIL_PARAMETER, String(validUntil));
    const asked = new Request(`http://member${WATCH_PATH}?${query}`, { headers, signal });
    return await readReply(await stubs.stubOf(member).fetch(asked));
  };
  return failover.ask({ name, isWrite: false, timeoutMs: GROUP_TIMEOUT_MS, send, discard });
}

/** Returns the response with another status. Also updates the status in a problem details body. */
async function withStatus(reply: Response, status: number): Promise<Response> {
  if (status === reply.status) return reply;
  const { headers } = reply;
  const text = await reply.text();
  const isProblem = headers.get("content-type") === PROBLEM_TYPE && text !== "";
  return new Response(isProblem ? jsonText({ ...fieldsOf(parseJson(text)), status }) : text, {
    status,
    headers,
  });
}

/**
 * Forwards the request to one member only. No idempotency key is created for a write, because there is only one
 * attempt.
 */
export async function forwardToMember(
  { stubs }: GroupTarget,
  member: string,
  request: Request,
  base: string,
): Promise<Response> {
  const parameters = parametersOf(request.url);
  const timeoutMs = timeoutOf({ parameters }, GROUP_TIMEOUT_MS);
  const call = callInTimeout(parameters);
  const url = call === undefined ? request.url : withParameters(request.url, { timeout: `${timeoutMs}` });
  const init = await repeatable(request, base);
  const asked = withCall(new Request(url, { ...init, signal: request.signal }), call);
  const send = () => stubs.stubOf(member).fetch(asked);
  try {
    return bare(await (isRead(request) ? repeatAfterReload(send) : send()));
  } catch (error) {
    throw unansweredError(!isRead(request), error);
  }
}

/**
 * Puts the idempotency key into a header. Clients send it as a part of the parameter `timeout`, but members of earlier releases
 * reject that form.
 */
function withCall(request: Request, call: IdempotencyKey | undefined): Request {
  if (call !== undefined) request.headers.set(CALL_HEADER, `${call.id} ${call.until}`);
  return request;
}

/** Buffers the request, so that it can be sent more than once. Overrides internal headers that the client has sent. */
async function repeatable(
  request: Request,
  base: string,
): Promise<RequestInit & { readonly headers: Headers }> {
  const headers = new Headers(request.headers);
  const init = { method: request.method, headers, redirect: "manual" } as const;
  headers.set(PATH_HEADER, base);
  headers.delete(CALL_HEADER);
  // The member cannot decide this, because the `?timeout` that it gets has no key.
  if (headers.has(KEY_HEADER) && ignoresKeyHeader({ parameters: parametersOf(request.url), headers }))
    headers.delete(KEY_HEADER);
  if (isRead(request)) {
    // Discard the body of a GET or HEAD request, because it has no meaning and fetch does not allow one.
    await drain(request);
    return init;
  }
  checkContentLength(request, CLIENT_BODY_LIMIT_BYTES);
  const body = (await drainingHost.readBody(request, CLIENT_BODY_LIMIT_BYTES)) as BodyInit;
  return { ...init, body };
}
