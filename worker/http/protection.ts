import { secretTest } from "../../shared/http/access/auth.ts";
import type { LimitedGrant } from "../../shared/http/access/limited-grant.ts";
import { pageAskedFor } from "../../shared/http/browser/page-reply.ts";
import { httpError } from "../../shared/http/http-error.ts";
import type { Config } from "../config/config.ts";

/**
 * Host names that no deployed Worker has, such as those of tests, and of `wrangler dev` in a project without routes. The second
 * alternative covers names without a dot and IPv6 addresses.
 */
const PRIVATE_HOST = /^(.+\.localhost|[^.]+|\d+(\.\d+){3}|example\.com)$/;

const PROTECTED =
  "this Worker has no token, so it serves no requests under a public host name. " +
  "Run `npx wrangler secret put RAFT_TOKEN` and send that token, " +
  'or pass the authorize option; `authorize: () => "all"` serves everyone. ' +
  'Under `wrangler dev` with a custom domain, set dev.host to "localhost" in the Wrangler configuration';

/** The result of an `authorize` hook. */
export type AuthorizeResult = boolean | "all" | Response;

/** Decides whom a Worker serves, apart from checking tokens (docs/operating/security.md#who-is-served). */
export class Protection {
  readonly #isOn: boolean;
  readonly #hasToken: boolean;
  /** Whether the request carries the cluster's secret. */
  readonly hasSecret: (request: Request) => boolean;

  constructor({ token, secret, chaos }: Config, hasAuthorize: boolean) {
    this.#hasToken = token !== undefined;
    this.#isOn = token === undefined && !hasAuthorize && !chaos;
    this.hasSecret = secret === undefined ? () => false : secretTest(secret);
  }

  /** Throws if neither RAFT_TOKEN nor `authorize` guards a public request. `route` is its path relative to a node or a group. */
  check(request: Request, route: string): void {
    if (!this.#isOn || PRIVATE_HOST.test(new URL(request.url).hostname) || this.hasSecret(request)) return;
    // The caller replaces a 404 with the web page, which holds no data. A node might serve a custom route at that path.
    if (pageAskedFor(request, route) !== null) throw httpError(404, "unknown-route", "route not found");
    throw httpError(403, "protected", PROTECTED, { outcome: "none" });
  }

  /**
   * Interprets the result of `authorize`. Throws `forbidden` for a refusal. Returns null if the result sets no limit, as for a
   * caller whose token or secret decides what it may do.
   */
  grantOf(request: Request, result: AuthorizeResult): LimitedGrant | null {
    // Many routers' hooks refuse with a Response, which is truthy.
    if (result instanceof Response ? !result.ok : !result)
      throw httpError(403, "forbidden", "Permission denied: this request is not authorized");
    if (result === "all" || this.#hasToken || this.hasSecret(request)) return null;
    return typeof result === "string" ? "invalid" : "methods";
  }
}
