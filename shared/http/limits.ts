import { RaftLiteError } from "../errors.ts";
import { httpError } from "./http-error.ts";
import type { HttpRequest } from "./request.ts";

/**
 * The body size limit for client requests. Values in etcd and Consul are below this size too, and one log entry must fit
 * into one RPC between nodes.
 */
export const CLIENT_BODY_LIMIT_BYTES = 1_048_576;
/**
 * A client's body of this size is not read if the node has no room for its command. The body of a small write is shorter, even
 * if JSON escapes each of its bytes.
 */
export const LARGE_BODY_BYTES = 100 << 10;
/** The limit for the Raft routes, which carry batches of entries. */
export const RAFT_BODY_LIMIT_BYTES = 16 * 1_048_576;

/** The 413 error, in Consul's wording. Terraform and OpenTofu split a state into chunks only if the error says "too large". */
export function bodyTooLarge(limitBytes: number, announcedBytes?: number): RaftLiteError {
  const size = announcedBytes === undefined ? "" : `(${announcedBytes} bytes)`;
  const message = `Request body${size} too large, max size: ${limitBytes} bytes`;
  return httpError(413, "body-too-large", message, { limitBytes });
}

/** Creates the error for a connection that closed or broke before the request body was complete. */
export function bodyIncomplete(cause: unknown): RaftLiteError {
  return new RaftLiteError("body-incomplete", "the request body is incomplete", { status: 400, cause });
}

/** Throws `body-too-large` if Content-Length exceeds the limit, before the body is read. Returns that length, or 0. */
export function checkContentLength(request: HttpRequest, limitBytes: number): number {
  const announced = Number(request.headers.get("content-length"));
  if (announced > limitBytes) throw bodyTooLarge(limitBytes, announced);
  return announced;
}
