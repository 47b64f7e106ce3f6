import { RefusalFilter } from "../../shared/health/log/refusal-filter.ts";
import { credentialTest } from "../../shared/http/access/auth.ts";
import { isMarked } from "../../shared/http/browser/browser-request.ts";
import type { PageRules } from "../../shared/http/browser/page-rules.ts";
import { isProbe } from "../../shared/http/browser/page-rules.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import type { Config } from "../config/config.ts";

const VARIABLES = { "allow-origin": "RAFT_ALLOW_ORIGIN", "host-name": "RAFT_HOST_NAME" } as const;

/** Returns the rules that decide which browser requests this Worker accepts, by origin and host name. */
export function pageRulesOf(config: Config, probePaths: readonly string[] = []): PageRules {
  const { allowOrigins, hostNames, url, nodes } = config;
  const hasCredential = credentialTest(config);
  const known = [url, ...nodes.map((node) => node.url)].filter((address) => address !== null);
  const refusals = new RefusalFilter();
  return {
    allowOrigins,
    hostNames,
    isFromBrowser: (headers) => isMarked(headers) || hasBrowsersName(headers),
    passesUnderAnyName: (request) => hasCredential(request) || isProbe(request, probePaths),
    members(request) {
      const { protocol, origin } = new URL(request.url);
      // Over HTTPS the request's origin is trusted too, because the TLS certificate proves that the host name belongs to
      // this Worker.
      return protocol === "https:" ? [...known, origin] : known;
    },
    settingText: (setting, value) => `${VARIABLES[setting]} = "${value}"`,
    onRefused({ site, message }) {
      const refusal = { type: "refused", peer: null, address: site, code: "cross-site", message } as const;
      if (refusals.admit(refusal, Date.now())) console.warn(`raft-lite: ${message}`);
    },
  };
}

/**
 * Detects a browser by its `User-Agent`. The usual detection (browser-request.ts) is not enough in a Worker: it relies on
 * `Accept-Language` and `Accept-Encoding`, but workerd drops the first if a page sets it empty, and replaces the second.
 * Every browser's `User-Agent` contains "Gecko", and most browsers do not let a page change it (Firefox does).
 */
function hasBrowsersName(headers: HttpRequest["headers"]): boolean {
  return headers.get("sec-fetch-mode") === null && /\bGecko\b/.test(headers.get("user-agent") ?? "");
}

/**
 * Returns the headers for forwarding a browser's request to an external node, changed to look like those of a non-browser
 * client. The Worker has already accepted the page's origin. The node would otherwise check it again by its own rules, and
 * might reject it.
 */
export function withoutPage(request: Request): Headers {
  const headers = new Headers(request.headers);
  for (const name of ["origin", "sec-fetch-site", "sec-fetch-dest", "sec-fetch-user"]) headers.delete(name);
  headers.set("sec-fetch-mode", "cors");
  return headers;
}
