import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request as requestHttp } from "node:http";
import { request as requestHttps } from "node:https";
import { RaftLiteError } from "../../shared/errors.ts";
import { parseJson } from "../../shared/json.ts";
import { readAll } from "../http/read-all.ts";
import { tlsProblem } from "../tls/tls-problem.ts";
import { trustedCa } from "./trusted-ca.ts";

export interface JsonRequest {
  readonly method: "GET" | "POST" | "DELETE";
  /** Sent as JSON. */
  readonly body?: unknown;
  readonly token: string | null;
  readonly timeoutMs: number;
}

export interface JsonReply {
  readonly status: number;
  /** undefined when the reply was not JSON. */
  readonly body: unknown;
}

/**
 * Sends one request for a command. Throws `unreachable` in one line, with `reason` and `refused` as details. Not by
 * fetch, which refuses to call some ports.
 */
export async function requestJson(
  url: string,
  { method, body, token, timeoutMs }: JsonRequest,
): Promise<JsonReply> {
  const text = body === undefined ? "" : JSON.stringify(body);
  try {
    const request = (url.startsWith("https:") ? requestHttps : requestHttp)(url, {
      method,
      // The connection is closed after the reply, so that it does not keep the process alive.
      agent: false,
      ca: trustedCa(),
      signal: AbortSignal.timeout(timeoutMs),
      headers: {
        accept: "application/json",
        ...(text !== "" && { "content-type": "application/json", "content-length": Buffer.byteLength(text) }),
        ...(token !== null && { authorization: `Bearer ${token}` }),
      },
    });
    // An error after the response has begun is caught where the response is read.
    request.on("error", () => {});
    request.end(text);
    const [response] = (await once(request, "response")) as [IncomingMessage];
    return { status: response.statusCode ?? 0, body: parseJson(await readAll(response)) };
  } catch (error) {
    throw unreachable(url, error, timeoutMs);
  }
}

/** The error for a request that got no reply, or only a part of one. */
export function unreachable(url: string, error: unknown, timeoutMs: number): RaftLiteError {
  const { code, message, name } = error as NodeJS.ErrnoException;
  const handshake = tlsProblem(error, "--ca or RAFT_CA");
  const reason =
    code === "ECONNREFUSED"
      ? "nobody listens there"
      : name === "AbortError" || name === "TimeoutError"
        ? `no answer within ${timeoutMs} ms`
        : code === "ENOTFOUND" || code === "EAI_AGAIN"
          ? "no such host"
          : handshake || message || code || "the connection failed";
  return new RaftLiteError("unreachable", `cannot reach ${new URL(url).host}: ${reason}`, {
    cause: error,
    details: { reason, refused: code === "ECONNREFUSED", ...(handshake !== null && { outcome: "none" }) },
  });
}
