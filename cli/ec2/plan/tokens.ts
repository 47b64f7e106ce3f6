import { RaftLiteError } from "../../../shared/errors.ts";
import { parseTokens } from "../../../shared/http/access/credentials.ts";

/** Returns the secret of the first token with the `all` permission, or null if there is none. Throws `bad-credential`. */
export function adminToken(what: string, list: string): string | null {
  return parseTokens(what, list).find(({ hasAll }) => hasAll)?.secret ?? null;
}

/**
 * Like `adminToken`, but returns null for a missing or invalid list. A parameter that was damaged by hand must not block the
 * commands that repair or destroy the cluster.
 */
export function storedAdminToken(list: string | undefined): string | null {
  try {
    return list === undefined ? null : adminToken("token list", list);
  } catch (error) {
    if (error instanceof RaftLiteError) return null;
    throw error;
  }
}
