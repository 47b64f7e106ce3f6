import type { SentRequest } from "../request.ts";
import type { Fault } from "./expectation.ts";
import { headerOf } from "./query.ts";

/** How the server frames a request's bytes. A request sent by fetch is always whole. */
export type Framing =
  | { readonly type: "whole"; readonly request: SentRequest }
  /** Content-Length exceeds the bytes sent. The only allowed response is an error. */
  | { readonly type: "cut" }
  /** The request is not valid HTTP. */
  | ({ readonly type: "malformed" } & Fault);

/** Matches methods that HTTP does not define. */
const NO_METHOD = /[^A-Z]|^BREW$/;

/** node:http's limit on the request line plus headers, minus the bytes that every request has. */
const MAX_HEAD_LENGTH = 16_000;

/** Predicts how the server frames a request. `isRaw` means that no HTTP client normalizes its bytes. */
export function framingOf(request: SentRequest, isRaw: boolean): Framing {
  if (NO_METHOD.test(request.method)) return { type: "malformed", status: 400, code: "bad-http" };
  // The server parses in order, so it reports a bad target before any later fault.
  if (isRaw && /[^!-~]/.test(request.target)) return { type: "malformed", status: 400, code: "bad-url" };
  if (isRaw && headLength(request) > MAX_HEAD_LENGTH) {
    return { type: "malformed", status: 431, code: "headers-too-large" };
  }
  const announced = headerOf(request, "content-length");
  if (announced === null) return { type: "whole", request };
  if (!/^[0-9]+$/.test(announced) || headerOf(request, "transfer-encoding") !== null) {
    return { type: "malformed", status: 400, code: "bad-http" };
  }
  const size = request.body?.length ?? 0;
  // The server does not wait for a body that the method does not use.
  const isRead = request.method === "PUT" || request.method === "POST";
  if (Number(announced) > size) return isRead ? { type: "cut" } : { type: "whole", request };
  return {
    type: "whole",
    request: { ...request, body: request.body?.subarray(0, Number(announced)) ?? null },
  };
}

function headLength({ target, headers }: SentRequest): number {
  return headers.reduce((sum, [name, value]) => sum + name.length + value.length + 4, target.length);
}
