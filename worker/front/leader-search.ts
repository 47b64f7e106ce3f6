import { callInTimeout } from "../../shared/http/call.ts";
import { parametersOf } from "../../shared/http/parameters.ts";
import { timeoutWithCall } from "../../shared/protocol/idempotency-key.ts";
import { LEADER_LOOKUP_MS } from "../config/defaults.ts";
import { LEADER_WAIT_HEADER } from "../http/headers.ts";
import { withParameters } from "../http/requests.ts";

/** How long the first node may wait for a leader. It leaves time to reach another node within a second. */
const FIRST_WAIT_MS = 300;
/** With less time than this, the request stays at its node until it times out. */
const MIN_SEARCH_MS = 500;

/**
 * Divides one request's timeout among the nodes that it visits in search of a leader. A node that knows none may only be cut
 * off, so it returns the request after a wait (durable-object/leader-wait.ts). The wait doubles each time, because every
 * attempt is billed.
 */
export class LeaderSearch {
  readonly #copy: () => Request;
  readonly #startedAt = Date.now();
  /** Only a node knows the default timeout of a route, so this is unknown until the first refusal. */
  #timeoutMs: number | undefined;
  #waitMs = FIRST_WAIT_MS;

  constructor(copy: () => Request) {
    this.#copy = copy;
  }

  /** How long the other nodes may take to say that they are healthy. */
  get lookupMs(): number {
    return Math.min(LEADER_LOOKUP_MS, this.#leftMs / 2);
  }

  get #leftMs(): number {
    const leftMs = (this.#timeoutMs ?? Number.POSITIVE_INFINITY) - Math.max(0, Date.now() - this.#startedAt);
    return Math.max(1, leftMs);
  }

  recordRefusal(timeoutMs: number): void {
    this.#timeoutMs ??= timeoutMs;
    this.#waitMs *= 2;
  }

  /** Creates the request for the next attempt. */
  readonly next = (): Request => {
    const leftMs = this.#leftMs;
    const request = this.#timeoutMs === undefined ? this.#copy() : withTimeLeft(this.#copy(), leftMs);
    if (leftMs >= MIN_SEARCH_MS) request.headers.set(LEADER_WAIT_HEADER, String(this.#waitMs));
    else request.headers.delete(LEADER_WAIT_HEADER);
    return request;
  };
}

function withTimeLeft(request: Request, leftMs: number): Request {
  const call = callInTimeout(parametersOf(request.url));
  const timeout = call === undefined ? String(leftMs) : timeoutWithCall(leftMs, call);
  return new Request(withParameters(request.url, { timeout }), request);
}
