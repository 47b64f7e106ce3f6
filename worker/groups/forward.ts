import { retryStatusOf } from "../../shared/http/consul/retry-status.ts";
import { CLIENT_BODY_LIMIT_BYTES, checkContentLength } from "../../shared/http/limits.ts";
import { parametersOf, timeoutMs as timeoutOf } from "../../shared/http/parameters.ts";
import { PROBLEM_TYPE } from "../../shared/http/reply.ts";
import { members, parseJson } from "../../shared/json.ts";
import { drain, drainingHost } from "../drain.ts";
import { CALL_HEADER, LEADER_HEADER, NOT_RUNNING_HEADER, PATH_HEADER } from "../headers.ts";
import type { ObjectSocket } from "../platform.ts";
import { GROUP_TIMEOUT_MS } from "./defaults.ts";
import type { Attempt, MemberReply } from "./failover.ts";
import { createCall, unansweredError } from "./failover.ts";
import type { GroupTarget } from "./handle.ts";
import { isRead, waitOf } from "./requests.ts";

/** Passes a client's request to the members of a group. Its path begins at their routes; `base` is the path before that. */

/** To whichever member can serve it. */
export async function forwardToGroup(target: GroupTarget, request: Request, base: string): Promise<Response> {
  const timeoutMs = timeoutOf({ parameters: parametersOf(request.url) }, GROUP_TIMEOUT_MS);
  const waitMs = waitOf(request);
  const init = await repeatable(request, base, timeoutMs);
  // A member would give some clients 500 in place of 503 (retry-status.ts), and the Worker needs to see the 503.
  init.headers.delete("user-agent");
  const send = async ({ member, signal, ...limits }: Attempt) => {
    const url = withParameters(request.url, {
      timeout: limits.timeoutMs,
      ...(waitMs !== null && { wait: limits.waitMs }),
    });
    return await readReply(await target.objects.stubOf(member).fetch(new Request(url, { ...init, signal })));
  };
  const { name, failover } = target;
  const isWrite = !isRead(request);
  const reply = await failover.ask({
    name,
    isWrite,
    timeoutMs,
    waitMs: waitMs ?? 0,
    signal: request.signal,
    send,
    discard,
  });
  const status = retryStatusOf(request, reply.status);
  return status === reply.status ? reply : new Response(reply.body, { status, headers: reply.headers });
}

/** To one member alone. */
export async function forwardToMember(
  { objects }: GroupTarget,
  member: string,
  request: Request,
  base: string,
): Promise<Response> {
  const timeoutMs = timeoutOf({ parameters: parametersOf(request.url) }, GROUP_TIMEOUT_MS);
  const init = await repeatable(request, base, timeoutMs);
  try {
    return bare(
      await objects.stubOf(member).fetch(new Request(request.url, { ...init, signal: request.signal })),
    );
  } catch (error) {
    throw unansweredError(!isRead(request), error);
  }
}

/** The request with its whole body, and a write with its call. Clients' own headers of these names are replaced. */
async function repeatable(
  request: Request,
  base: string,
  timeoutMs: number,
): Promise<RequestInit & { readonly headers: Headers }> {
  const headers = new Headers(request.headers);
  const init = { method: request.method, headers, redirect: "manual" } as const;
  headers.set(PATH_HEADER, base);
  headers.delete(CALL_HEADER);
  if (isRead(request)) {
    // The body of a read has no meaning, and fetch allows none.
    await drain(request);
    return init;
  }
  checkContentLength(request, CLIENT_BODY_LIMIT_BYTES);
  const body = (await drainingHost.readBody(request, CLIENT_BODY_LIMIT_BYTES)) as BodyInit;
  const { id, until } = createCall(timeoutMs);
  headers.set(CALL_HEADER, `${id} ${until}`);
  return { ...init, body };
}

/** Replaces these parameters, and leaves all others as the client has written them. */
function withParameters(address: string, times: Readonly<Record<string, number>>): string {
  const url = new URL(address);
  const isKept = (pair: string) =>
    pair !== "" && !Object.hasOwn(times, [...new URLSearchParams(pair).keys()][0] ?? "");
  // A timeout without a unit also asks for the whole store's index (`wantsStoreIndex`), so it stays without one.
  const unitOf = (name: string) =>
    name === "timeout" && /^\d+$/.test(url.searchParams.get(name) ?? "") ? "" : "ms";
  const added = Object.entries(times).map(([name, ms]) => `${name}=${Math.max(1, ms)}${unitOf(name)}`);
  url.search = [...url.search.slice(1).split("&").filter(isKept), ...added].join("&");
  return url.href;
}

/** An error is read at once, because the Worker decides by it, and may keep it while it asks other members. */
async function readReply(given: Response): Promise<MemberReply<Response>> {
  const { status, headers } = given;
  const isProblem = headers.get("content-type") === PROBLEM_TYPE;
  if (status < 400 || !(isProblem || status >= 500 || headers.get("content-type")?.startsWith("text/plain")))
    return { answer: bare(given) };
  const text = await given.text();
  const { code = headers.get("raft-code"), outcome = headers.get("raft-outcome") } = members(
    isProblem ? parseJson(text) : null,
  );
  return { answer: bare(given, text), problem: { code: String(code), status, outcome } };
}

function bare(reply: Response, body: BodyInit | null = reply.body): Response {
  const copy = new Response(body, reply);
  copy.headers.delete(LEADER_HEADER);
  copy.headers.delete(NOT_RUNNING_HEADER);
  return copy;
}

function discard(reply: Response): void {
  const { webSocket } = reply as { readonly webSocket?: (ObjectSocket & { accept(): void }) | null };
  webSocket?.accept();
  webSocket?.close(1000, "another member has answered");
  reply.body?.cancel().catch(() => undefined);
}
