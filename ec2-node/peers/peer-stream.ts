import { request as requestHttp } from "node:http";
import { request as requestHttps } from "node:https";
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import type { ExchangeBody, TransportReply } from "../../shared/node/ports.ts";
import { MAX_PIPELINED_CALLS, TransportError } from "../../shared/node/ports.ts";
import { peerNames } from "./name-lookup.ts";
import { encodeFrame, PEER_PROTOCOL, PeerFrameReader, PIPELINE_HEADER } from "./peer-frames.ts";
import type { PeerEndpoint } from "./transport.ts";
import { CONNECT_WITHIN_MS, noReply, REPLY_LIMIT_BYTES, TCP_KEEP_ALIVE_MS, verifiedBy } from "./transport.ts";

export interface StreamHooks {
  /** Its last call in flight is answered. */
  readonly onIdle: (stream: PeerStream) => void;
  /** It has ended, for any reason. */
  readonly onEnd: (stream: PeerStream) => void;
}

interface StreamCall {
  resolve(reply: TransportReply): void;
  reject(error: TransportError): void;
  readonly timeoutMs: number;
}

/** A connection whose upgrade has succeeded. */
export interface UpgradedSocket {
  readonly socket: Socket;
  /** The peer takes several calls at once on it. */
  readonly pipelines: boolean;
}

/**
 * A connection kept for exchanges with one peer: HTTP's upgrade, then frames. Its calls are answered in order, so
 * it serves one lane at a time. Compared with HTTP it saves the headers of requests and replies, and the objects that
 * are built from them.
 */
export class PeerStream {
  readonly pipelines: boolean;
  readonly #socket: Socket;
  readonly #address: string;
  readonly #hooks: StreamHooks;
  /** In flight, oldest first. */
  readonly #calls: StreamCall[] = [];
  /** Of the oldest call, by `performance.now()`. */
  #deadline = 0;
  /** Not set anew for each call. When it fires too early, it is set for `#deadline`. */
  #timer: NodeJS.Timeout | null = null;
  #timerAt = 0;
  #failure: TransportError | null = null;

  constructor({ socket, pipelines }: UpgradedSocket, address: string, hooks: StreamHooks) {
    this.pipelines = pipelines;
    this.#socket = socket;
    this.#address = address;
    this.#hooks = hooks;
    const reader = new PeerFrameReader(REPLY_LIMIT_BYTES, {
      frame: (status, body) => this.#finish(status, body),
      badText: () => this.#fail("broken", "the reply is not UTF-8"),
      tooLarge: () => this.#fail("broken", `the reply is larger than ${REPLY_LIMIT_BYTES} bytes`),
    });
    socket.setNoDelay(true).setKeepAlive(true, TCP_KEEP_ALIVE_MS).setTimeout(0);
    socket.on("data", (chunk: Buffer) => reader.push(chunk));
    socket.on("error", (error) => this.#fail("broken", error.message));
    socket.on("close", () => this.#fail("broken", "the connection closed before the whole reply came"));
  }

  /** Whether a call may be made now. */
  get hasRoom(): boolean {
    return this.#calls.length < (this.pipelines ? MAX_PIPELINED_CALLS : 1);
  }

  /** Rejects with a TransportError. When one call fails, all calls in flight do. */
  post(body: ExchangeBody, timeoutMs: number): Promise<TransportReply> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== null) throw this.#failure;
      if (this.#calls.push({ resolve, reject, timeoutMs }) === 1) this.#awaitReply(timeoutMs);
      this.#socket.write(encodeFrame(0, body));
    });
  }

  #awaitReply(timeoutMs: number): void {
    this.#deadline = performance.now() + timeoutMs;
    if (this.#timer === null || this.#timerAt > this.#deadline) this.#arm(this.#deadline, timeoutMs);
  }

  #arm(at: number, delayMs: number): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timerAt = at;
    this.#timer = setTimeout(this.#onTimer, Math.ceil(delayMs));
  }

  readonly #onTimer = (): void => {
    this.#timer = null;
    const [call] = this.#calls;
    if (call === undefined) return;
    const leftMs = this.#deadline - performance.now();
    if (leftMs > 0) this.#arm(this.#deadline, leftMs);
    else this.#fail("timeout", `no reply within ${call.timeoutMs} ms`);
  };

  destroy(why: string): void {
    this.#fail("broken", why);
  }

  #finish(status: number, body: ExchangeBody): void {
    const call = this.#calls.shift();
    if (call === undefined) {
      this.#fail("broken", "a reply came that nobody asked for");
      return;
    }
    call.resolve({ status, body });
    const [next] = this.#calls;
    if (next === undefined) this.#hooks.onIdle(this);
    else this.#awaitReply(next.timeoutMs);
  }

  #fail(failure: "timeout" | "broken", why: string): void {
    if (this.#failure !== null) return;
    this.#failure = new TransportError(failure, `${this.#address}: ${why}`);
    // A late reply has no caller any more.
    this.#socket.destroy();
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#hooks.onEnd(this);
    for (const call of this.#calls.splice(0)) call.reject(this.#failure);
  }
}

/** A peer that gives no stream: it answers otherwise, or not at all. */
export type NoStream = "plain" | "silent";

/**
 * Asks a peer for a stream. Resolves with its socket; with `plain` when the answer is another one: the peer, or a proxy
 * before it, speaks plain HTTP only; with `silent` when the peer was reached and does not answer for half of the time:
 * a device on the way may drop what it does not know. In both cases nothing of the call has been sent yet. Rejects with
 * the error of the connection, or with a TransportError where no connection was made in time.
 */
export function openStream(
  { address, tls, host, port, path }: PeerEndpoint,
  credentials: Readonly<Record<string, string>>,
  timeoutMs: number,
  signal: AbortSignal,
  secureContext?: SecureContext,
): Promise<UpgradedSocket | NoStream> {
  const openMs = Math.min(timeoutMs, CONNECT_WITHIN_MS);
  return new Promise((resolve, reject) => {
    const headers = { connection: "upgrade", upgrade: PEER_PROTOCOL, ...credentials };
    const { lookup } = peerNames;
    const options = { agent: false, host, port, lookup, path, method: "GET", headers, signal };
    const call = tls ? requestHttps({ ...options, ...verifiedBy(secureContext) }) : requestHttp(options);
    const giveUp = () => {
      const leftMs = end - performance.now();
      if (call.socket?.pending === false) {
        resolve("silent");
        call.destroy();
      } else if (leftMs > 0) timer = setTimeout(giveUp, leftMs);
      else call.destroy(noReply(address, host, openMs));
    };
    const end = performance.now() + openMs;
    let timer = setTimeout(giveUp, openMs / 2);
    call.on("upgrade", (reply, socket) => {
      const pipelines = Number(reply.headers[PIPELINE_HEADER]) >= MAX_PIPELINED_CALLS;
      resolve({ socket: socket as Socket, pipelines });
    });
    call.on("response", (reply) => {
      resolve("plain");
      reply.destroy();
    });
    call.on("error", reject);
    call.on("close", () => clearTimeout(timer));
    call.end();
  });
}
