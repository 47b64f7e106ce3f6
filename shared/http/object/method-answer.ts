import { RaftLiteError } from "../../errors.ts";
import { copyResult, MAX_RESULT_DEPTH } from "../../programs/copy-result.ts";
import { TIME_HEADER } from "../../protocol/idempotency-key.ts";
import type { MethodAnswer, MethodRefusal } from "../../protocol/object-calls.ts";
import { DIGEST_HEADER, TYPED_VALUE_TYPE } from "../../protocol/object-calls.ts";
import { publicMessage, unloggedBugOf } from "../../protocol/program-failure.ts";
import { hashText } from "../../raft/encoding.ts";
import { resultToJson } from "../../replica/state-machine/result-json.ts";
import { crc32c } from "../../storage/crc32c.ts";
import { printable } from "../../text/printable.ts";
import { StateWriter } from "../../util/state-writer.ts";
import type { HttpHost } from "../host.ts";
import { JSON_TYPE, withLogTime } from "../reply.ts";
import type { MethodCall } from "./method-call.ts";

/** A watched read's encoded result, with its digest. */
export interface WatchMessage {
  readonly text: string;
  readonly digest: string;
}

/**
 * Runs a read method, and returns its result or its error as the client's answer. A failure of this node, such as being
 * unable to open its state, is thrown instead, so that the client retries on another node.
 */
export function answerOfRead(
  read: () => unknown,
  logBug: ((bug: unknown) => void) | undefined,
): MethodAnswer {
  try {
    return { result: read() };
  } catch (error) {
    if (!isReadRefusal(error)) throw error;
    const bug = unloggedBugOf(error);
    if (bug !== undefined) logBug?.(bug);
    return answerOfReadRefusal(error);
  }
}

export function isReadRefusal(error: unknown): error is RaftLiteError {
  return error instanceof RaftLiteError && !(error.status === 503 && error.details.outcome === "none");
}

export function answerOfReadRefusal(error: RaftLiteError): MethodAnswer {
  const { code, message, status } = error;
  try {
    return {
      refusal: {
        code,
        message,
        status,
        details: copyResult(code, error.details) as MethodRefusal["details"],
      },
    };
  } catch {
    // Omit error details that cannot be encoded. The errors of commands are treated the same way.
    return { refusal: { code, message, status, details: {} } };
  }
}

/**
 * Converts the error of a committed command to a `MethodAnswer` if the command's handler threw it. Throws any other error,
 * such as an expired idempotency key.
 */
export function answerOfRefusal(
  { code, message, status, details }: MethodRefusal,
  time?: number,
): MethodAnswer {
  if (details.outcome === "none" && (status < 500 || details.applied === true))
    return { refusal: { code, message, status, details } };
  throw withLogTime(new RaftLiteError(code, message, { status, details }), time);
}

/** Encodes an answer for a remote caller. */
export function typedText(answer: MethodAnswer): string {
  const shown =
    "refusal" in answer ? { refusal: { ...answer.refusal, message: publicMessage(answer.refusal) } } : answer;
  return [...new StateWriter(true, [], MAX_RESULT_DEPTH + 2).write(shown)].join("");
}

/**
 * Pairs an encoded result with a digest, by which a watch detects changes. The digest combines the length and two
 * independent 32-bit hashes, because it is needed synchronously and `crypto.subtle.digest` is asynchronous.
 */
export function watchMessage(json: string): WatchMessage {
  const text = printable(json);
  return { text, digest: `${text.length} ${hashText(text)} ${crc32c(new TextEncoder().encode(text))}` };
}

/** Builds the response to a long poll. A null `message` means that the answer is unchanged, and results in status 204. */
export function watchReply(host: HttpHost, message: WatchMessage | null): Response {
  if (message === null) return host.respond(null, { status: 204, headers: {} });
  const headers = { "content-type": TYPED_VALUE_TYPE, [DIGEST_HEADER]: message.digest };
  return host.respond(message.text, { status: 200, headers });
}

/**
 * Builds the response to a method call. If the caller sent plain JSON, a handler's error is thrown, and so becomes problem
 * details. `time` is the cluster's clock, for the `raft-time` header.
 */
export function methodReply(
  host: HttpHost,
  { isTyped }: MethodCall,
  answer: MethodAnswer,
  time?: number,
): Response {
  const headers = {
    "content-type": isTyped ? TYPED_VALUE_TYPE : JSON_TYPE,
    ...(time !== undefined && { [TIME_HEADER]: String(time) }),
  };
  const reply = (json: string): Response => host.respond(printable(json), { status: 200, headers });
  if (isTyped) return reply(typedText(answer));
  if ("result" in answer) return reply(`{"result":${resultToJson(answer.result) ?? "null"}}`);
  const { code, message, status, details } = answer.refusal;
  throw withLogTime(
    new RaftLiteError(code, message, { status, details: JSON.parse(resultToJson(details)!) }),
    time,
  );
}
