import type { HttpHost } from "../host.ts";
import { PROBLEM_TYPE } from "../reply.ts";
import type { HttpRequest } from "../request.ts";

/** Whether a browser asks for the page. `path`: below the node's base URL. */
export function asksForPage({ method, headers }: HttpRequest, path: string): boolean {
  const isRead = method === "GET" || method === "HEAD";
  return isRead && /^(\/ui)?\/?$/.test(path) && /\btext\/html\b/i.test(headers.get("accept") ?? "");
}

/**
 * The page, unless `reply` is the answer of a program's own route at the same path. The page holds no data, so it is also given
 * without a token, which it then asks for, and for a node that does not run.
 */
export function pageUnless(reply: Response, host: HttpHost, html: string): Response {
  if (![401, 404, 503].includes(reply.status)) return reply;
  if (reply.headers.get("content-type") !== PROBLEM_TYPE) return reply;
  const headers = {
    "content-type": "text/html; charset=utf-8",
    // The other rules stand in the page itself, with the hashes of its script and style.
    "content-security-policy": "frame-ancestors 'none'",
    "cache-control": "no-cache",
    vary: "accept",
  };
  return host.respond(html, { status: 200, headers });
}
