import type { RaftLiteError } from "../errors.ts";

/** The protocol between the client's `connect` and `watch` and an object's route (docs/internals/objects.md, "Remote calls"). */

export const OBJECT_PATH = "/v1/object/";
export const METHOD_PATH: RegExp = /^\/v1\/object\/([^/]+)$/;

/**
 * The content type of bodies that are encoded like an object's state. A request holds the argument, and a response a
 * `MethodAnswer`.
 */
export const TYPED_VALUE_TYPE = "application/vnd.raft-lite.value+json";

/**
 * A header of watch responses, with the answer's digest. The next request sends `?watch=DIGEST` to wait for a different
 * answer.
 */
export const DIGEST_HEADER = "raft-digest";
/** A header of watch responses, set if the route also accepts WebSockets. */
export const SOCKET_HEADER = "raft-socket";

export const SOCKET_PROTOCOL = "raft-lite";
/** A second subprotocol begins with this, and continues with the token in hexadecimal digits. */
export const TOKEN_PROTOCOL = "raft-lite.token.";

/** How long a node holds a long poll. Many proxies close a silent connection after 60 s. */
export const POLL_MS = 30_000;

export type MethodRefusal = Pick<RaftLiteError, "code" | "message" | "status" | "details">;

/** A handler's result or thrown error. Errors of the node itself are never sent in this form, because a retry may succeed. */
export type MethodAnswer = { readonly result: unknown } | { readonly refusal: MethodRefusal };
