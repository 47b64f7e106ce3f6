import { RaftLiteError } from "../../errors.ts";
import type { HttpRequest } from "../request.ts";

/**
 * The user agents that retry after 500 but not after 503. Consul's Go library sets no user agent, so the pattern matches
 * Go's default.
 */
const RETRIES_ONLY_500 = /^(Patroni|Go-http-client)\//;

/**
 * Gives Patroni and Go clients 500 instead of 503, as Consul does when it has no leader. They try again after a 500. After
 * a 503 Patroni demotes its primary at once, and a Go client gives up its lock.
 */
export function retryStatusOf({ headers }: Pick<HttpRequest, "headers">, status: number): number {
  return status === 503 && RETRIES_ONLY_500.test(headers.get("user-agent") ?? "") ? 500 : status;
}

/** Returns `error` with status 500 instead of 503 if the client retries only after 500 (see `retryStatusOf`). */
export function withRetryStatus(request: HttpRequest, error: RaftLiteError): RaftLiteError {
  if (retryStatusOf(request, error.status) === error.status) return error;
  return new RaftLiteError(error.code, error.message, { status: 500, details: error.details });
}
