import type { RemoteMethods } from "../../programs/objects/remote.ts";
import type { IdempotencyKey } from "../../protocol/idempotency-key.ts";
import { METHOD_PATH, TYPED_VALUE_TYPE } from "../../protocol/object-calls.ts";
import { hashText } from "../../raft/encoding.ts";
import { copyArgument } from "../../replica/state-machine/command-text.ts";
import { parseJson } from "../../util/json.ts";
import { httpError } from "../http-error.ts";
import { parseValue } from "../json.ts";
import { parameter, parametersOf } from "../parameters.ts";
import { percentDecoded } from "../percent-decoded.ts";
import type { HttpRequest } from "../request.ts";
import { parseTypedArgument } from "./typed-argument.ts";

/** A request to /v1/object/METHOD. */
export interface MethodCall {
  readonly method: string;
  readonly isRead: boolean;
  readonly argument: unknown;
  /** True if the request has the content type `TYPED_VALUE_TYPE` instead of plain JSON. */
  readonly isTyped: boolean;
  /** For a watch: the digest of the answer that the client has, or "" if it has none. */
  readonly known: string | undefined;
}

/** Returns the method name in `path`, or undefined if the path belongs to another route. Throws `bad-path`. */
export function methodIn(path: string): string | undefined {
  const segment = METHOD_PATH.exec(path)?.[1];
  const method = segment && percentDecoded(segment);
  if (method === null) throw httpError(400, "bad-path", "invalid percent-encoding in the path");
  return method;
}

/**
 * Throws `unknown-method` if there is no such method. The message does not list the methods, because the caller may be
 * allowed only some.
 */
export function checkMethod({ commands, reads }: RemoteMethods, method: string, isWatched: boolean): void {
  if (Object.hasOwn(reads, method) || (!isWatched && Object.hasOwn(commands, method))) return;
  const name = JSON.stringify(method.slice(0, 100));
  const message = isWatched
    ? `unknown read ${name}: only reads can be watched`
    : `unknown command or read ${name}`;
  throw httpError(404, "unknown-method", message);
}

/**
 * Makes an idempotency key specific to its method. Nodes answer a repeated id with the first result. Without this step, a
 * caller could send the id of a restricted method's call to a public method, and get the restricted result.
 */
export function idempotencyKeyFor(
  method: string,
  call: IdempotencyKey | undefined,
): IdempotencyKey | undefined {
  return call && { id: `${call.id}-${hashText(method).toString(36)}`, until: call.until };
}

export function parseMethodCall(
  methods: RemoteMethods,
  method: string,
  request: HttpRequest,
  body: string,
): MethodCall {
  const known = parameter({ parameters: parametersOf(request.url) }, "watch");
  checkMethod(methods, method, known !== undefined);
  const isTyped = hasTypedBody(request);
  if (known !== undefined && !isTyped)
    throw httpError(400, "bad-parameter", "the watch parameter is reserved for `watch` in raft-lite/client");
  const argument = parseBodyArgument(method, request, body);
  return { method, isRead: Object.hasOwn(methods.reads, method), argument, isTyped, known };
}

/** Parses the argument in a request's body, as its content type says. Does not check that the method exists. */
export function parseBodyArgument(method: string, request: HttpRequest, body: string): unknown {
  return hasTypedBody(request) ? parseTypedArgument(method, body) : parseJsonArgument(method, body);
}

function hasTypedBody({ headers }: HttpRequest): boolean {
  return headers.get("content-type")?.startsWith(TYPED_VALUE_TYPE) === true;
}

function parseJsonArgument(method: string, body: string): unknown {
  if (body.trim() === "") return undefined;
  // Try plain `parseJson` first, because `parseValue` would turn a large number in a field named `Flags` into a bigint.
  // `parseValue` is only there to throw a helpful error for invalid JSON.
  return copyArgument(method, parseJson(body) ?? parseValue(body, '{"seat":"1A"} or "1A"')).value;
}
