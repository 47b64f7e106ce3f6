import { request as requestHttp } from "node:http";
import { request as requestHttps } from "node:https";
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import { USER_AGENT } from "../../shared/protocol/user-agent.ts";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import { MAX_PIPELINED_RPCS, TransportError } from "../../shared/replica/ports.ts";
import type { AnsweringPeers } from "./answering-peers.ts";
import { peerNames } from "./name-lookup.ts";
import {
  encodeFrame,
  PEER_PROTOCOL,
  PeerFrameReader,
  RECEIPT_STATUS,
  RECEIPTS_HEADER,
} from "./peer-frames.ts";
import { FIRST_RESPONSE_WITHIN_MS } from "./pending-connections.ts";
import { processClock, SendWindow } from "./send-window.ts";
import type { PeerEndpoint } from "./transport.ts";
import { noReply, REPLY_LIMIT_BYTES, TCP_KEEP_ALIVE_MS, verifiedBy } from "./transport.ts";

export interface StreamHooks {
  /** Called when the stream's last RPC in flight is answered. */
  readonly onIdle: (stream: PeerStream) => void;
  /** Called when the stream has ended, for any reason. */
  readonly onEnd: (stream: PeerStream, failure: "timeout" | "broken") => void;
}

interface StreamRpc {
  resolve(reply: TransportReply): void;
  reject(error: TransportError): void;
  readonly timeoutMs: number;
  /** The stream offset at which the RPC's frame ends. */
  readonly end: number;
}

/** A connection whose upgrade has succeeded. */
export interface UpgradedSocket {
  readonly socket: Socket;
  /** How long this process has waited for the connection and its upgrade. */
  readonly openMs: number;
}

/**
 * A persistent connection for RPCs to one peer: an HTTP upgrade, followed by frames. Its RPCs are answered in order, so it
 * serves one send queue at a time. Compared with HTTP, it saves sending and parsing headers for each request and
 * reply.
 *
 * An RPC times out if the peer sends nothing for the whole timeout: no progress receipt, and no byte of a reply.
 */
export class PeerStream {
  readonly #socket: Socket;
  readonly #address: string;
  readonly #hooks: StreamHooks;
  readonly #answering: AnsweringPeers;
  /** The flow control for large frames. */
  readonly #window: SendWindow;
  /** The RPCs in flight, oldest first. */
  readonly #rpcs: StreamRpc[] = [];
  /** When the oldest RPC began to wait, or last made progress, by `performance.now()`. */
  #movedAt = 0;
  /**
   * The timer for the oldest RPC's timeout. To save work, it is not reset for each RPC. If it fires before the current
   * deadline, it is set again for the remaining time.
   */
  #timer: NodeJS.Timeout | null = null;
  #timerAt = 0;
  #failure: TransportError | null = null;

  constructor(
    { socket, openMs }: UpgradedSocket,
    address: string,
    answering: AnsweringPeers,
    hooks: StreamHooks,
  ) {
    this.#socket = socket;
    this.#address = address;
    this.#hooks = hooks;
    this.#answering = answering;
    this.#window = new SendWindow((bytes) => socket.write(bytes), openMs);
    const reader = new PeerFrameReader(REPLY_LIMIT_BYTES, {
      frame: (status, body) => {
        if (status === RECEIPT_STATUS) this.#window.confirm(Number(body) || 0, "receipt");
        else this.#finish(status, body);
      },
      badText: () => this.#fail("broken", "the reply is not UTF-8"),
      tooLarge: () => this.#fail("broken", `the reply is larger than ${REPLY_LIMIT_BYTES} bytes`),
    });
    socket.setNoDelay(true).setKeepAlive(true, TCP_KEEP_ALIVE_MS).setTimeout(0);
    socket.on("data", (chunk: Buffer) => {
      this.#movedAt = performance.now();
      reader.push(chunk);
    });
    socket.on("error", (error) => this.#fail("broken", error.message));
    socket.on("close", () => this.#fail("broken", "the connection closed before the reply was complete"));
  }

  /** Whether an RPC may be made now. */
  get hasRoom(): boolean {
    return this.#rpcs.length < MAX_PIPELINED_RPCS;
  }

  /** Sends an RPC. Rejects with a TransportError. If one RPC fails, all RPCs in flight on the stream fail. */
  post(body: ExchangeBody, timeoutMs: number): Promise<TransportReply> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== null) throw this.#failure;
      const rpc = { resolve, reject, timeoutMs, end: this.#window.add(encodeFrame(0, body)) };
      if (this.#rpcs.push(rpc) === 1) this.#awaitReply(timeoutMs);
    });
  }

  #awaitReply(timeoutMs: number): void {
    this.#movedAt = performance.now();
    if (this.#timer === null || this.#timerAt > this.#movedAt + timeoutMs) this.#arm(timeoutMs);
  }

  #arm(delayMs: number): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timerAt = performance.now() + delayMs;
    this.#timer = setTimeout(this.#onTimer, Math.ceil(delayMs));
  }

  readonly #onTimer = (): void => {
    this.#timer = null;
    const [rpc] = this.#rpcs;
    if (rpc === undefined) return;
    const leftMs = this.#movedAt + rpc.timeoutMs - performance.now();
    if (leftMs > 0) this.#arm(leftMs);
    else this.#fail("timeout", `no reply within ${rpc.timeoutMs} ms`);
  };

  destroy(why: string): void {
    this.#fail("broken", why);
  }

  #finish(status: number, body: ExchangeBody): void {
    const rpc = this.#rpcs.shift();
    if (rpc === undefined) {
      this.#fail("broken", "received an unsolicited reply");
      return;
    }
    rpc.resolve({ status, body });
    this.#answering.record(this.#address);
    this.#window.confirm(rpc.end, "reply");
    const [next] = this.#rpcs;
    if (next === undefined) this.#hooks.onIdle(this);
    else this.#awaitReply(next.timeoutMs);
  }

  #fail(failure: "timeout" | "broken", why: string): void {
    if (this.#failure !== null) return;
    this.#failure = new TransportError(failure, `${this.#address}: ${why}`);
    // Close the connection, because all its pending RPCs are rejected below, and a late reply could no longer be matched to
    // its RPC.
    this.#socket.destroy();
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#hooks.onEnd(this, failure);
    for (const rpc of this.#rpcs.splice(0)) rpc.reject(this.#failure);
  }
}

/** Why an upgrade to a stream failed: the peer responded with plain HTTP, or did not respond. */
export type NoStream = "plain" | "silent";

/**
 * Asks a peer for a stream, and resolves with its socket. Resolves with `plain` if the peer, or a proxy in front of it,
 * speaks only plain HTTP. Resolves with `silent` if the peer was reached but does not answer. Rejects with the connection's
 * error, or with a TransportError if the TCP handshake takes over `connectMs`. `onAccepted` is called after that handshake.
 * The wait for the answer is extended for as long as `keepsWaiting` returns true.
 */
export function openStream(
  { address, tls, host, port, path }: PeerEndpoint,
  credentials: Readonly<Record<string, string>>,
  connectMs: number,
  signal: AbortSignal,
  secureContext?: SecureContext,
  { onAccepted, keepsWaiting }: { onAccepted?: () => void; keepsWaiting?: () => boolean } = {},
): Promise<UpgradedSocket | NoStream> {
  return new Promise((resolve, reject) => {
    const headers = {
      connection: "upgrade",
      upgrade: PEER_PROTOCOL,
      [RECEIPTS_HEADER]: "1",
      "user-agent": USER_AGENT,
      ...credentials,
    };
    const { lookup } = peerNames;
    const options = { agent: false, host, port, lookup, path, method: "GET", headers, signal };
    const upgrade = tls ? requestHttps({ ...options, ...verifiedBy(secureContext) }) : requestHttp(options);
    const giveUp = () => {
      if (keepsWaiting?.()) {
        timer = setTimeout(giveUp, FIRST_RESPONSE_WITHIN_MS);
        return;
      }
      resolve("silent");
      upgrade.destroy();
    };
    const idleAt = processClock.idle();
    let timer = setTimeout(() => upgrade.destroy(noReply(address, host, connectMs)), connectMs);
    upgrade.on("socket", (socket) =>
      socket.once("connect", () => {
        clearTimeout(timer);
        timer = setTimeout(giveUp, FIRST_RESPONSE_WITHIN_MS);
        onAccepted?.();
      }),
    );
    upgrade.on("upgrade", (_reply, socket) =>
      resolve({ socket: socket as Socket, openMs: processClock.idle() - idleAt }),
    );
    upgrade.on("response", (reply) => {
      resolve("plain");
      reply.destroy();
    });
    upgrade.on("error", reject);
    upgrade.on("close", () => clearTimeout(timer));
    upgrade.end();
  });
}
