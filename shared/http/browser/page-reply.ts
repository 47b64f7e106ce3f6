import type { HttpHost } from "../host.ts";
import { PROBLEM_TYPE } from "../reply.ts";
import type { HttpRequest } from "../request.ts";

/** Which web page to serve: the cluster's page or the simulator's page. */
export type PageName = "cluster" | "sim";

/**
 * Returns the web page that a request is for, or null. `path` is relative to the node's base URL. `Accept` matters only at
 * the base URL itself, which also serves JSON.
 */
export function pageAskedFor({ method, headers }: HttpRequest, path: string): PageName | null {
  if (method !== "GET" && method !== "HEAD") return null;
  if (/^\/sim\/?$/.test(path)) return "sim";
  if (/^\/ui\/?$/.test(path)) return "cluster";
  return /^\/?$/.test(path) && /\btext\/html\b/i.test(headers.get("accept") ?? "") ? "cluster" : null;
}

/**
 * Replaces `reply` with the web page if it is the node's own 401, 404 or 503 error. Any other reply is kept, such as one
 * from a program's route at the same path. The page contains no data, so it can be served without a token (it prompts for
 * one) and while the node is not running.
 */
export function pageUnless(reply: Response, host: HttpHost, html: string): Response {
  if (![401, 404, 503].includes(reply.status)) return reply;
  if (reply.headers.get("content-type") !== PROBLEM_TYPE) return reply;
  const headers = {
    "content-type": "text/html; charset=utf-8",
    // The rest of the Content Security Policy is in the HTML itself, with the hashes of the page's script and style.
    "content-security-policy": "frame-ancestors 'none'",
    "cache-control": "no-cache",
    vary: "accept",
  };
  return host.respond(html, { status: 200, headers });
}
