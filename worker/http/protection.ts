import { secretTest } from "../../shared/http/access/auth.ts";
import { pageAskedFor } from "../../shared/http/browser/page-reply.ts";
import { httpError } from "../../shared/http/http-error.ts";
import type { Config } from "../config/config.ts";

/**
 * Host names that no deployed Worker has: those of `wrangler dev`, tests and service bindings. The second alternative covers
 * names without a dot and IPv6 addresses.
 */
const PRIVATE_HOST = /^(.+\.localhost|[^.]+|\d+(\.\d+){3}|example\.com)$/;

const PROTECTED =
  "this Worker has no token, so it serves no requests under a public host name. " +
  "Run `npx wrangler secret put RAFT_TOKEN` and send that token, " +
  "or pass the authorize option; `authorize: () => true` serves everyone";

/** Decides whom a Worker serves that has neither RAFT_TOKEN nor `authorize` (docs/operating/security.md#who-is-served). */
export class Protection {
  readonly #isOn: boolean;
  /** Whether the request carries the cluster's secret. */
  readonly hasSecret: (request: Request) => boolean;

  constructor({ token, secret, chaos }: Config, hasAuthorize: boolean) {
    this.#isOn = token === undefined && !hasAuthorize && !chaos;
    this.hasSecret = secret === undefined ? () => false : secretTest(secret);
  }

  /** Throws unless the request is served. `route` is its path relative to a node or a group. */
  check(request: Request, route: string): void {
    if (!this.#isOn || PRIVATE_HOST.test(new URL(request.url).hostname) || this.hasSecret(request)) return;
    // The caller replaces a 404 with the web page, which holds no data. A node might serve a custom route at that path.
    if (pageAskedFor(request, route) !== null) throw httpError(404, "unknown-route", "route not found");
    throw httpError(403, "protected", PROTECTED, { outcome: "none" });
  }
}

/** Whether the result of an `authorize` hook grants access. Many routers' hooks refuse with a Response, which is truthy. */
export function isGranted(verdict: boolean | Response): boolean {
  return verdict instanceof Response ? verdict.ok : Boolean(verdict);
}
