import { messageOf } from "../../shared/errors.ts";
import { authorization } from "../../shared/http/access/auth.ts";
import { parseSecrets } from "../../shared/http/access/credentials.ts";
import { USER_AGENT } from "../../shared/protocol/user-agent.ts";
import type { ExchangeBody, Transport, TransportReply } from "../../shared/replica/ports.ts";
import { TransportError } from "../../shared/replica/ports.ts";
import { MAX_CONNECTIONS } from "../config/defaults.ts";
import type { PeerStub } from "../platform/platform-types.ts";
import type { Addresses } from "./addresses.ts";
import { PeerBackoff } from "./peer-backoff.ts";

export interface PeerTransportOptions {
  readonly addresses: Addresses;
  /** Returns a new stub for a peer. It is called again after an error, because the previous stub may be permanently broken. */
  readonly stubOf: (id: string) => PeerStub;
  /** The cluster's secret, sent to external nodes. */
  readonly secret: string | undefined;
  /** This node's id. */
  readonly from?: string;
  readonly backoff?: PeerBackoff;
  /** See `DepthTracker`. */
  readonly requestDepth?: { withinDepthLimit<Result>(rpc: () => Promise<Result>): Promise<Result> };
}

/**
 * Reaches Durable Objects by Workers RPC, and external nodes by fetch. RPC sends a packed exchange as it is, whereas fetch
 * would create a request, a response and two streams. Also, no external request can be mistaken for an RPC.
 *
 * Neither this class nor the platform (`retry` of the stub) retries. The node itself resends the messages that are still
 * needed.
 */
export class DurableObjectTransport implements Transport {
  readonly #options: PeerTransportOptions;
  readonly #stubs = new Map<string, PeerStub>();
  readonly #backoff: PeerBackoff;
  readonly #connections = new Permits(MAX_CONNECTIONS);

  constructor(options: PeerTransportOptions) {
    this.#options = options;
    this.#backoff = options.backoff ?? new PeerBackoff();
  }

  carriesBytes(address: string): boolean {
    return this.#options.addresses.nodeIdAt(address) !== null;
  }

  async post(address: string, body: ExchangeBody, timeoutMs: number): Promise<TransportReply> {
    const id = this.#options.addresses.nodeIdAt(address);
    return id === null
      ? await this.#fetch(address, body, timeoutMs)
      : await this.#sendRpc(id, address, body, timeoutMs);
  }

  async #sendRpc(
    id: string,
    address: string,
    body: ExchangeBody,
    timeoutMs: number,
  ): Promise<TransportReply> {
    const stub = this.#stubs.get(id) ?? this.#options.stubOf(id);
    this.#stubs.set(id, stub);
    let reply: TransportReply | null;
    let hasFailed = false;
    const { from, requestDepth } = this.#options;
    // Do not send an RPC that timed out while it was held back by the limit on nested requests.
    const send = () =>
      hasFailed
        ? Promise.resolve(null)
        : this.#backoff.send(id, () => stub.exchange(wholeBuffer(body), from));
    try {
      reply = await withDeadline(address, timeoutMs, requestDepth?.withinDepthLimit(send) ?? send());
    } catch (error) {
      hasFailed = true;
      if (this.#stubs.get(id) === stub) this.#stubs.delete(id);
      throw broken(address, error);
    }
    if (reply === null) throw new TransportError("refused", `${address}: the node is not running`);
    return reply;
  }

  async #fetch(address: string, body: ExchangeBody, timeoutMs: number): Promise<TransportReply> {
    if (typeof body !== "string") throw new TransportError("broken", "plain HTTP supports only text RPCs");
    const { secret } = this.#options;
    const headers: Record<string, string> = { "content-type": "application/json", "user-agent": USER_AGENT };
    if (secret !== undefined) headers.authorization = authorization(parseSecrets("secret", secret)[0]);
    const abort = new AbortController();
    const rpc = async (): Promise<TransportReply> => {
      // The call may have been aborted while it waited for a connection.
      abort.signal.throwIfAborted();
      // Redirects are not followed: a node sends none, and the secret must not go to another server.
      const init = { method: "POST", headers, body, redirect: "manual", signal: abort.signal } as const;
      const reply = await fetch(`${address}/raft`, init);
      return { status: reply.status, body: await reply.text() };
    };
    try {
      return await withDeadline(address, timeoutMs, this.#connections.run(rpc));
    } catch (error) {
      abort.abort();
      // Report the failure as `broken` and not as `refused`, because the platform's errors do not show whether a connection
      // was refused.
      throw broken(address, error);
    }
  }
}

function withDeadline<Reply>(address: string, timeoutMs: number, rpc: Promise<Reply>): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(new TransportError("timeout", `no reply from ${address} within ${timeoutMs} ms`));
    }, timeoutMs);
    rpc.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

function broken(address: string, error: unknown): TransportError {
  if (error instanceof TransportError) return error;
  return new TransportError("broken", `${address}: ${messageOf(error)}`, { cause: error });
}

/** Copies a view of a larger buffer, because an RPC would send the whole buffer. */
export function wholeBuffer(body: ExchangeBody): ExchangeBody {
  return typeof body === "string" || body.byteLength === body.buffer.byteLength ? body : body.slice();
}

/** A semaphore that runs at most `count` tasks at a time. Further tasks wait in order of arrival. */
class Permits {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(count: number) {
    this.#free = count;
  }

  async run<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
}
