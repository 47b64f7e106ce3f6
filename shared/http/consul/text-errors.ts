import { RaftLiteError } from "../../errors.ts";
import { warnsOfUnknownOutcome } from "../../protocol/released-texts.ts";
import { printable } from "../../text/printable.ts";
import type { RouteContext, RouteHandler } from "../context.ts";
import { shownError } from "../host-view.ts";
import { headersOf } from "../reply.ts";
import { withRetryStatus } from "./retry-status.ts";

/** The prefix of Consul's error message for each corresponding error code. */
const CONSUL_WORDS: Readonly<Record<string, string>> = {
  "no-leader": "No cluster leader: ",
  "bad-json": "Request decode failed: ",
  "bad-field": "Request decode failed: ",
};

/**
 * Answers a route's errors in text, as Consul does: its clients know an error by its status and first words. `code` and
 * `outcome` are in the headers `raft-code` and `raft-outcome`.
 */
export function withTextErrors({ node, host, view }: RouteContext, route: RouteHandler): RouteHandler {
  return async (request) => {
    try {
      return await route(request);
    } catch (error) {
      if (!(error instanceof RaftLiteError) || error.code === "internal") throw error;
      node.countRefusal(error.code);
      const { code, message, status, details } = withRetryStatus(request, shownError(view, request, error));
      const headers = {
        ...headersOf(error),
        "content-type": "text/plain; charset=utf-8",
        "x-content-type-options": "nosniff",
        "raft-code": code,
        "raft-outcome": String(details.outcome ?? "none"),
      };
      // Add a warning if the outcome is unknown. Consul's clients show only the text, which would otherwise suggest that the
      // write certainly failed.
      const needsWarning = details.outcome === "unknown" && !warnsOfUnknownOutcome(message);
      const text =
        (CONSUL_WORDS[code] ?? "") + message + (needsWarning ? "; the write may have been carried out" : "");
      return host.respond(printable(text), { status, headers });
    }
  };
}
