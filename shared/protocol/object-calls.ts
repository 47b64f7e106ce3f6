import type { RaftLiteError } from "../errors.ts";

/**
 * The protocol between the client's `connect` and `watch` and the HTTP route of a `defineObject` state machine
 * (docs/internals/objects.md, "Remote calls").
 */

export const OBJECT_PATH = "/v1/object/";
export const METHOD_PATH: RegExp = /^\/v1\/object\/([^/]+)$/;

/**
 * The content type of bodies in the tagged JSON format that `defineObject` uses for its state. A request body is the
 * method's argument, and a response body is a `MethodAnswer`.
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
/** The prefix of the WebSocket subprotocol that carries the access token. The token follows in hexadecimal. */
export const TOKEN_PROTOCOL = "raft-lite.token.";

/**
 * Flow control of a socket, which the platform lacks. A client that offers this subprotocol reports the length of the
 * results that it has received since its last report, as `ack LENGTH`.
 */
export const ACKS_PROTOCOL = "raft-lite.acks";
export const ACK_PREFIX = "ack ";
/** The client reports once it has received this many characters. Each report is billed, so small results share one. */
export const ACK_AFTER_LENGTH = 8_000;
/** A member holds back results while this many characters are unacknowledged. It must exceed `ACK_AFTER_LENGTH`. */
export const MAX_UNACKNOWLEDGED_LENGTH = 32_000;

/** How long a node holds a long poll. Many proxies close a silent connection after 60 s. */
export const POLL_MS = 30_000;

export type MethodRefusal = Pick<RaftLiteError, "code" | "message" | "status" | "details">;

/**
 * The result of a user's handler, or the error that it threw. The client treats either as final. So the node's own errors,
 * such as `no-leader`, are never sent in this form, because a retry may succeed.
 */
export type MethodAnswer = { readonly result: unknown } | { readonly refusal: MethodRefusal };

/** The close code of a watch socket whose authorization has expired. A new result is waiting, so the client reconnects at once. */
export const REAUTHORIZE_CODE = 4401;
