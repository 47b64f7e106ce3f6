import type { ClientRequest, IncomingMessage } from "node:http";
import { Agent, request as requestHttp } from "node:http";
import { request as requestHttps, Agent as TlsAgent } from "node:https";
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import { authorization } from "../../shared/http/access/auth.ts";
import type { CredentialText } from "../../shared/http/access/credentials.ts";
import { followedSecrets } from "../../shared/http/access/credentials.ts";
import { RAFT_BODY_LIMIT_BYTES } from "../../shared/http/limits.ts";
import { USER_AGENT } from "../../shared/protocol/user-agent.ts";
import type { ExchangeBody, Transport, TransportReply } from "../../shared/replica/ports.ts";
import { TransportError } from "../../shared/replica/ports.ts";
import { AnsweringPeers } from "./answering-peers.ts";
import { peerNames } from "./name-lookup.ts";
import {
  FIRST_RESPONSE_WITHIN_MS,
  PendingConnections,
  READY_CONNECTIONS,
  replyMs,
} from "./pending-connections.ts";

/** The size limit of a reply. It is a little above the limit of a request, because a reply carries its own batch of messages. */
export const REPLY_LIMIT_BYTES = RAFT_BODY_LIMIT_BYTES + 1_048_576;
/**
 * How long a connection is idle before TCP keep-alive probes begin. Without them, an idle connection that was silently
 * dropped would be noticed only when the next RPC on it times out.
 */
export const TCP_KEEP_ALIVE_MS = 5_000;
/**
 * The connect timeout, long enough for two lost packets. A large RPC may not spend its longer timeout on connecting, because
 * it would block the messages that are queued behind it for all that time.
 */
export const CONNECT_WITHIN_MS = 3_000;
/** A larger RPC is aborted at its timeout even on a new connection, because it would compete with its retry for the link. */
const MAX_SPARE_BYTES = 16 << 10;

export interface HttpTransportOptions {
  /** The cluster's secret, sent with every RPC. */
  readonly secret?: CredentialText | undefined;
  /** The certificate that this node shows, and the CAs that it trusts. */
  readonly secureContext?: SecureContext | undefined;
}

/** The parsed address of a peer. */
export interface PeerEndpoint {
  /** Base URL. */
  readonly address: string;
  readonly tls: boolean;
  readonly host: string;
  readonly port: string;
  readonly path: string;
}

/**
 * Sends RPCs over keep-alive HTTP/1.1 connections. It uses node:http, because `fetch` costs four times the CPU.
 *
 * It never retries an RPC, even if the peer had just closed the connection: only the caller knows whether a retry is safe,
 * and whether the messages are still worth sending.
 */
export class HttpTransport implements Transport {
  readonly answering = new AnsweringPeers();
  readonly #agent = new Agent({ keepAlive: true, keepAliveMsecs: TCP_KEEP_ALIVE_MS });
  readonly #tlsAgent: TlsAgent;
  readonly #targets = new Map<string, PeerEndpoint>();
  readonly #pending = new Map<string, PendingConnections>();
  readonly #open = new Set<ClientRequest>();
  readonly #secret: (() => string) | undefined;
  #closed = false;

  /** Throws `bad-credential` if the secret cannot be sent in an HTTP header. */
  constructor({ secret, secureContext }: HttpTransportOptions = {}) {
    this.#tlsAgent = new TlsAgent({
      keepAlive: true,
      keepAliveMsecs: TCP_KEEP_ALIVE_MS,
      // Disable TLS session resumption. A resumed session reuses the result of its first certificate check, so a temporary
      // error such as "certificate not yet valid" would persist.
      maxCachedSessions: 0,
      ...verifiedBy(secureContext),
    });
    if (secret !== undefined) this.#secret = followedSecrets(secret, ([first]) => first);
  }

  /** The authorization header with the cluster's secret. Empty if there is no secret. */
  get credentials(): Readonly<Record<string, string>> {
    return this.#secret === undefined ? {} : { authorization: authorization(this.#secret()) };
  }

  pendingTo(address: string): PendingConnections {
    return this.#pending.getOrInsertComputed(address, () => new PendingConnections());
  }

  async post(address: string, body: ExchangeBody, timeoutMs: number): Promise<TransportReply> {
    if (typeof body !== "string") throw new TransportError("broken", "plain HTTP supports only text RPCs");
    const target = this.#targets.getOrInsertComputed(address, () => parseTarget(address));
    const pending = this.pendingTo(address);
    const startedAt = performance.now();
    const deadline = startedAt + timeoutMs;
    let leftMs = timeoutMs;
    while (performance.now() < pending.opensAt(timeoutMs) && this.#idleSockets(target).length === 0) {
      if (performance.now() >= deadline) throw noReply(address, target.host, timeoutMs);
      await pending.wait(Math.min(deadline, pending.opensAt(timeoutMs)));
      leftMs = replyMs(startedAt, timeoutMs);
    }
    return await this.#send(target, pending, body, timeoutMs, leftMs);
  }

  /** `leftMs` is the part of `timeoutMs` that remains for the reply to begin. */
  #send(
    target: PeerEndpoint,
    pending: PendingConnections,
    body: string,
    timeoutMs: number,
    leftMs: number,
  ): Promise<TransportReply> {
    return new Promise((resolve, reject) => {
      if (this.#closed) throw new TransportError("broken", "the transport is closed");
      const { address } = target;
      const startedAt = performance.now();
      const request = (target.tls ? requestHttps : requestHttp)({
        agent: target.tls ? this.#tlsAgent : this.#agent,
        host: target.host,
        port: target.port,
        lookup: peerNames.lookup,
        path: target.path,
        method: "POST",
        headers: {
          "content-type": "application/json",
          "content-length": Buffer.byteLength(body),
          "user-agent": USER_AGENT,
          ...this.credentials,
        },
      });
      this.#open.add(request);
      const connection = request.reusedSocket ? null : pending.add(timeoutMs);
      const giveUp = () => request.destroy(noReply(address, target.host, performance.now() - startedAt));
      const onSpareTimeout = () => {
        if (pending.headsQueue(connection!)) timer = setTimeout(onSpareTimeout, FIRST_RESPONSE_WITHIN_MS);
        else giveUp();
      };
      const onTimeout = () => {
        const extraMs = this.answering.extraMs(address, body.length, startedAt);
        if (extraMs > 0) timer = setTimeout(onTimeout, Math.ceil(extraMs));
        else if (connection?.isAccepted && body.length <= MAX_SPARE_BYTES) {
          // The RPC fails, but its request goes on, so that the agent gets the connection after a late reply.
          connection.isSpare = true;
          timer = setTimeout(onSpareTimeout, FIRST_RESPONSE_WITHIN_MS);
          reject(new TransportError("timeout", `no reply from ${address} within ${timeoutMs} ms`));
        } else {
          if (connection === null) pending.recordTimeout();
          giveUp();
        }
      };
      let timer = setTimeout(onTimeout, leftMs);
      request.on("socket", (socket) => {
        if (connection !== null)
          socket.once("connect", () => {
            connection.isAccepted = true;
          });
        if (!socket.connecting || timeoutMs <= CONNECT_WITHIN_MS) return;
        const connecting = setTimeout(giveUp, CONNECT_WITHIN_MS);
        socket.once("connect", () => clearTimeout(connecting)).once("close", () => clearTimeout(connecting));
      });
      let answered = false;
      request.on("response", (reply) => {
        reply.on("data", () => {
          if (reply.complete) return;
          clearTimeout(timer);
          timer = setTimeout(giveUp, timeoutMs);
        });
        collect(reply, request, (whole) => {
          answered = true;
          if (whole.status === 200) this.answering.record(address);
          resolve(whole);
        });
      });
      request.on("error", (cause) => reject(classify(address, cause)));
      // Clean up on "close", which is always the last event, and is the only event if a reply is truncated.
      request.on("close", () => {
        clearTimeout(timer);
        this.#open.delete(request);
        if (connection === null) pending.wake();
        else pending.remove(connection, answered ? "answered" : "failed");
        if (connection?.isSpare && this.#idleSockets(target).length >= READY_CONNECTIONS)
          request.socket?.destroy();
        if (!answered)
          reject(classify(address, new Error("the connection closed before the reply was complete")));
      });
      request.end(body);
    });
  }

  closeIdle(address: string): void {
    const target = this.#targets.get(address);
    if (target === undefined) return;
    for (const socket of this.#idleSockets(target)) socket.destroy();
  }

  #idleSockets({ tls, host, port }: PeerEndpoint): Socket[] {
    const { freeSockets } = tls ? this.#tlsAgent : this.#agent;
    // An agent names a pool by its host and port, followed by other options.
    return Object.entries(freeSockets).flatMap(([name, sockets = []]) =>
      name.startsWith(`${host}:${port}:`) ? sockets : [],
    );
  }

  /** Aborts all RPCs and closes every connection. Later RPCs fail as `broken`. */
  close(): void {
    this.#closed = true;
    for (const request of this.#open)
      request.destroy(new TransportError("broken", "the transport was closed"));
    this.#agent.destroy();
    this.#tlsAgent.destroy();
  }
}

/**
 * Returns the node:tls options for connecting to a peer. They set `rejectUnauthorized`, so that
 * NODE_TLS_REJECT_UNAUTHORIZED=0 cannot disable verification.
 */
export function verifiedBy(secureContext: SecureContext | undefined): {
  secureContext?: SecureContext;
  rejectUnauthorized?: true;
} {
  return secureContext === undefined ? {} : { secureContext, rejectUnauthorized: true };
}

/** Parses a node's base URL. Throws a TransportError if it is invalid. */
export function parseTarget(address: string): PeerEndpoint {
  const url = URL.parse(address);
  if (url === null || (url.protocol !== "http:" && url.protocol !== "https:")) {
    throw new TransportError("broken", `${address} is not an http address`);
  }
  const tls = url.protocol === "https:";
  return {
    address,
    tls,
    host: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port: url.port === "" ? (tls ? "443" : "80") : url.port,
    path: `${url.pathname.replace(/\/$/, "")}/raft`,
  };
}

function collect(
  reply: IncomingMessage,
  request: ClientRequest,
  whole: (reply: TransportReply) => void,
): void {
  const chunks: Buffer[] = [];
  let size = 0;
  reply.on("data", (chunk: Buffer) => {
    size += chunk.length;
    if (size <= REPLY_LIMIT_BYTES) chunks.push(chunk);
    else request.destroy(new Error(`the reply is larger than ${REPLY_LIMIT_BYTES} bytes`));
  });
  reply.on("end", () => {
    const bytes = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
    whole({ status: reply.statusCode ?? 0, body: bytes.toString("utf8") });
  });
  // Fail the request if its reply is truncated, which emits "error" and never "end". If the request was already destroyed,
  // as after a timeout, it keeps its earlier error.
  reply.on("error", (cause) => request.destroy(cause));
}

/** The error for an RPC that got no reply within `ms`. */
export function noReply(address: string, host: string, ms: number): TransportError {
  const within = `within ${Math.round(ms)} ms`;
  return peerNames.isUnresolved(host)
    ? new TransportError("unresolved", `${address}: no address was found for its name ${within}`)
    : new TransportError("timeout", `no reply from ${address} ${within}`);
}

/** Converts a connection error to a TransportError. */
export function classify(address: string, cause: Error): TransportError {
  if (cause instanceof TransportError) return cause;
  const { code, syscall } = cause as NodeJS.ErrnoException;
  const failure = syscall === "getaddrinfo" ? "unresolved" : code === "ECONNREFUSED" ? "refused" : "broken";
  return new TransportError(failure, `${address}: ${cause.message || code || "the call failed"}`, { cause });
}
