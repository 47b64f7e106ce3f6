import type { RaftLiteError } from "../errors.ts";

/** What `connect` and `watch` share with the route of an object (docs/internals/objects.md, "Remote calls"). */

export const OBJECT_PATH = "/v1/object/";
export const METHOD_PATH: RegExp = /^\/v1\/object\/([^/]+)$/;

/** A body of this type is written as a state is. A request has the argument, and its response a `MethodAnswer`. */
export const TYPED_VALUE_TYPE = "application/vnd.raft-lite.value+json";

/** On the response to a watch: names the answer. The next request waits for another one with `?watch=DIGEST`. */
export const DIGEST_HEADER = "raft-digest";
/** On the response to a watch: the route also takes a WebSocket. */
export const SOCKET_HEADER = "raft-socket";

export const SOCKET_PROTOCOL = "raft-lite";
/** A second subprotocol begins with this, and continues with the token in hexadecimal digits. */
export const TOKEN_PROTOCOL = "raft-lite.token.";

/** How long a node holds a long poll. Many proxies close a silent connection after 60 s. */
export const POLL_MS = 30_000;

export type MethodRefusal = Pick<RaftLiteError, "code" | "message" | "status" | "details">;

/** What a handler has returned or thrown. A node's own errors are never answers, because a retry may cure them. */
export type MethodAnswer = { readonly result: unknown } | { readonly refusal: MethodRefusal };
