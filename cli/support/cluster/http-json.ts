import { readAll } from "../../../ec2-node/http/read-all.ts";
import { sendRequest } from "../../../ec2-node/tls/send-request.ts";
import { speaksNoTls, tlsProblem } from "../../../ec2-node/tls/tls-problem.ts";
import { Deadline } from "../../../shared/client/deadline.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { parseJson } from "../../../shared/util/json.ts";
import { trustedCa } from "./trusted-ca.ts";

export interface JsonRequest {
  /** Default: POST with a body, and GET without. */
  readonly method?: "GET" | "POST" | "DELETE";
  /** Sent as JSON. */
  readonly body?: unknown;
  readonly token?: string | null;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** Skips certificate verification. This is safe only for a request to this machine without a token. */
  readonly acceptsAnyCertificate?: boolean;
}

export interface JsonReply {
  readonly status: number;
  /** undefined when the reply was not JSON. */
  readonly body: unknown;
  /** The raw body. */
  readonly text?: string;
}

/**
 * Sends one HTTP request. Throws a one-line `unreachable` error, with `reason` and `refused` as details. It does not use
 * fetch, which blocks some ports.
 */
export async function requestJson(
  url: string,
  {
    body,
    method = body === undefined ? "GET" : "POST",
    token = null,
    timeoutMs,
    signal,
    acceptsAnyCertificate,
  }: JsonRequest,
): Promise<JsonReply> {
  const text = body === undefined ? "" : JSON.stringify(body);
  const deadline = new Deadline(timeoutMs, signal);
  try {
    const options = {
      method,
      // The connection is closed after the reply, so that it does not keep the process alive.
      agent: false,
      ca: trustedCa(),
      ...(acceptsAnyCertificate && { rejectUnauthorized: false }),
      signal: deadline.signal,
      headers: {
        accept: "application/json",
        ...(text !== "" && { "content-type": "application/json", "content-length": Buffer.byteLength(text) }),
        ...(token !== null && { authorization: `Bearer ${token}` }),
      },
    };
    const response = await sendRequest(url, options, text);
    const bytes = await readAll(response);
    return {
      status: response.statusCode ?? 0,
      body: parseJson(bytes),
      text: new TextDecoder().decode(bytes),
    };
  } catch (error) {
    throw unreachable(url, error, timeoutMs);
  } finally {
    deadline.dispose();
  }
}

/** Like `requestJson`, but resolves with the reason instead of throwing if there is no response. */
export function replyOrReason(url: string, request: JsonRequest): Promise<JsonReply | string> {
  return requestJson(url, request).catch((error: RaftLiteError) => String(error.details.reason));
}

/** The reason for a refused connection. */
export const NOT_LISTENING = "connection refused";

const REASONS = new Map<string | undefined, string>([
  ["ECONNREFUSED", NOT_LISTENING],
  ["ENOTFOUND", "no such host"],
  ["EAI_AGAIN", "no such host"],
]);

/** Explains a failed TLS handshake. Returns null for other errors. */
export function handshakeProblem(error: unknown): string | null {
  const problem = tlsProblem(error, "--ca or RAFT_CA");
  return speaksNoTls(error) ? `${problem}; try http://` : problem;
}

/** The error for a request that got no reply, or only a part of one. */
export function unreachable(url: string, error: unknown, timeoutMs: number): RaftLiteError {
  const { code, message, name } = error as NodeJS.ErrnoException;
  const handshake = handshakeProblem(error);
  const isLate = name === "AbortError" || name === "TimeoutError";
  const known = isLate ? `no response within ${timeoutMs} ms` : REASONS.get(code);
  const reason = known || handshake || message || code || "connection failed";
  return new RaftLiteError("unreachable", `cannot reach ${new URL(url).host}: ${reason}`, {
    cause: error,
    details: { reason, refused: code === "ECONNREFUSED", ...(handshake !== null && { outcome: "none" }) },
  });
}

/** Tries one node after the other, as long as `goesOn` returns true for the error. Throws the first error when none is left. */
export async function firstReached<Result>(
  urls: readonly string[],
  ask: (url: string) => Promise<Result>,
  goesOn = (error: RaftLiteError): boolean => error.code === "unreachable",
): Promise<Result> {
  let first: unknown;
  for (const url of urls) {
    try {
      return await ask(url);
    } catch (error) {
      if (!(error instanceof RaftLiteError) || !goesOn(error)) throw error;
      first ??= error;
    }
  }
  throw first;
}

export const HEALTH_TIMEOUT_MS = 3000;

/** Chooses the node for a request that is not retried: a healthy node, else any that responds, else the first. */
export async function chooseNode(urls: readonly string[]): Promise<string> {
  if (urls.length === 1) return urls[0]!;
  const answering: string[] = [];
  const chosen = new AbortController();
  const request = { timeoutMs: HEALTH_TIMEOUT_MS, signal: chosen.signal };
  const healthy = urls.map(async (url) => {
    const { status } = await requestJson(`${url}/health`, request);
    answering.push(url);
    return status === 200 ? url : Promise.reject();
  });
  const url = await Promise.any(healthy).catch(() => answering[0] ?? urls[0]!);
  // A request to a frozen node would keep the process alive until its timeout.
  chosen.abort();
  return url;
}

/** Moves the node that `chooseNode` finds to the front, so that a frozen node does not delay requests that try each in turn. */
export async function chosenFirst(urls: readonly string[]): Promise<readonly string[]> {
  return [...new Set([await chooseNode(urls), ...urls])];
}
