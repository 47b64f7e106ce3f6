import { httpError } from "../http-error.ts";

/**
 * What a Worker's `authorize` has granted, if that is less than every route. It restricts only callers of an object or a
 * state machine, whose backups and log hold data that no method returns.
 *
 * - `methods`: the object's methods and watches, and the program's own routes.
 * - `invalid`: nothing, because `authorize` returned a string other than "all".
 */
export type LimitedGrant = "methods" | "invalid";

/**
 * Passes a `LimitedGrant` from a Worker to a cluster's node, because only the node knows its state machine and routes. The
 * header can only take access away, so it needs no authentication.
 */
export const GRANT_HEADER = "raft-lite-grant";

/** Throws unless the grant opens a route that needs `needed`. A grant of null has no limit. */
export function checkGrant(grant: string | null, needed: "methods" | "all"): void {
  if (grant === null || (grant === "methods" && needed === "methods")) return;
  if (grant === "methods")
    throw httpError(403, "forbidden", 'Permission denied: this route requires authorize to return "all"');
  // The string is not shown, because it may be a user's token.
  const message = 'authorize returned a string other than "all": return true, false or "all"';
  throw httpError(500, "bad-configuration", message, { outcome: "none" });
}
