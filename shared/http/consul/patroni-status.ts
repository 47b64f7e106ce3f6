import { RaftLiteError } from "../../errors.ts";
import type { HttpRequest } from "../request.ts";

/**
 * Gives Patroni 500 in place of 503, as Consul does when it has no leader. Patroni tries again after a 500, until its
 * `retry_timeout` is over. After a 503 it demotes the primary at once.
 */
export function withPatroniStatus(request: HttpRequest, error: RaftLiteError): RaftLiteError {
  if (error.status !== 503 || !request.headers.get("user-agent")?.startsWith("Patroni/")) return error;
  return new RaftLiteError(error.code, error.message, { status: 500, details: error.details });
}
