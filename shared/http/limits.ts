import { RaftLiteError } from "../errors.ts";
import { httpError } from "./http-error.ts";
import type { HttpRequest } from "./request.ts";

/**
 * The limit for clients' requests. etcd's and Consul's values are below it too, and one entry must fit into a peer
 * exchange.
 */
export const CLIENT_BODY_LIMIT_BYTES = 1_048_576;
/** The limit for the Raft routes, which carry batches of entries. */
export const RAFT_BODY_LIMIT_BYTES = 16 * 1_048_576;

/** The 413 error, in Consul's wording. Terraform and OpenTofu split a state into chunks only if the error says "too large". */
export function bodyTooLarge(limitBytes: number, announcedBytes?: number): RaftLiteError {
  const size = announcedBytes === undefined ? "" : `(${announcedBytes} bytes)`;
  const message = `Request body${size} too large, max size: ${limitBytes} bytes`;
  return httpError(413, "body-too-large", message, { limitBytes });
}

/** The sender went away, or its connection broke, before the body was complete. */
export function bodyIncomplete(cause: unknown): RaftLiteError {
  return new RaftLiteError("body-incomplete", "the request body broke off", { status: 400, cause });
}

/** Throws `body-too-large` if Content-Length exceeds the limit, before the body is read. */
export function checkContentLength(request: HttpRequest, limitBytes: number): void {
  const announced = Number(request.headers.get("content-length"));
  if (announced > limitBytes) throw bodyTooLarge(limitBytes, announced);
}
