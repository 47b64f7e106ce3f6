import type { Agent, ClientRequest, RequestOptions } from "node:http";
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import type { ClientTransport, Exchanged } from "../../shared/client/transport/exchange.ts";
import { USER_AGENT } from "../../shared/protocol/user-agent.ts";
import { joinBytes } from "../../shared/util/join-bytes.ts";
import { NameAddresses } from "./name-addresses.ts";

/**
 * How long an idle connection is kept, although a node allows 120 s. Behind a load balancer, an open connection stays at its
 * node after the balancer has taken that node out.
 */
export const MAX_IDLE_MS = 9_000;
export const MAX_CONNECT_MS = 10_000;

export interface StartRequest {
  /**
   * Begins a request for `target` below a node's URL. The request emits "socket" only once its connection is open, and writes
   * nothing before that.
   */
  (url: string, target: string, options: RequestOptions): ClientRequest;
  addressesOf(url: string): NameAddresses;
}

/** Creates a pool of kept-open connections. `ca` replaces Node's trusted authorities. An idle connection keeps no process alive. */
export function connectionPool(ca: string | undefined): StartRequest {
  const origins = new Map<string, Origin>();
  const urls = new Map<string, { readonly origin: Origin; readonly prefix: string }>();
  let secureContext: SecureContext | undefined;
  const trust = (): SecureContext | undefined => {
    if (ca) secureContext ??= process.getBuiltinModule("node:tls").createSecureContext({ ca });
    return secureContext;
  };
  const placeOf = (url: string) =>
    urls.getOrInsertComputed(url, () => {
      const parsed = new URL(url);
      const origin = origins.getOrInsertComputed(parsed.origin, () => new Origin(parsed, trust));
      return { origin, prefix: parsed.pathname === "/" ? "" : parsed.pathname };
    });
  const start: StartRequest = (url, target, options) => {
    const { origin, prefix } = placeOf(url);
    // The target is appended as it is, because the URL class would resolve the keys "." and "..".
    return origin.request(prefix + target, options);
  };
  start.addressesOf = (url) => placeOf(url).origin.addresses;
  return start;
}

/** The connections to one host and port. */
class Origin {
  readonly addresses: NameAddresses;
  readonly #http: Pick<typeof import("node:http"), "Agent" | "request">;
  readonly #agent: Agent;
  readonly #options: RequestOptions;
  /** By the wall clock, because no timer closes an idle connection while the process is paused. */
  #usedAt = Date.now();

  constructor({ protocol, hostname, port }: URL, trust: () => SecureContext | undefined) {
    const usesTls = protocol === "https:";
    const host = hostname.replace(/^\[|\]$/g, "");
    const secureContext = usesTls ? trust() : undefined;
    const kept = { keepAlive: true, timeout: MAX_IDLE_MS, maxFreeSockets: Number.POSITIVE_INFINITY };
    this.addresses = new NameAddresses(host);
    // Importing node:http would load Node's whole fetch implementation.
    this.#http = process.getBuiltinModule(usesTls ? "node:https" : "node:http");
    const agent = new this.#http.Agent({ ...kept, ...(secureContext && { secureContext }) });
    this.#agent = withOpenSockets(agent, usesTls ? "secureConnect" : "connect");
    this.#options = { agent, host, port, lookup: this.addresses.lookup };
  }

  request(path: string, options: RequestOptions): ClientRequest {
    const now = Date.now();
    const isStale = now - this.#usedAt >= MAX_IDLE_MS;
    this.#usedAt = now;
    for (const sockets of Object.values(this.#agent.freeSockets)) {
      // The agent takes the last one next.
      if (isStale || this.addresses.isOutdated(sockets?.at(-1)?.remoteAddress))
        for (const socket of [...sockets!]) socket.destroy();
    }
    const headers = { "user-agent": USER_AGENT, ...options.headers };
    return this.#http.request({ ...options, ...this.#options, path, headers });
  }
}

/** Makes `agent` hand out a new socket only after `event`. If its request is given up meanwhile, the next one gets the socket. */
function withOpenSockets(agent: Agent, event: string): Agent {
  const create = agent.createConnection.bind(agent);
  agent.createConnection = (options, handOut) => {
    const socket = (create(options) as Socket).unref();
    const timer = setTimeout(() => socket.destroy(connectTimeout()), MAX_CONNECT_MS).unref();
    const settle = (error: Error | null): void => {
      clearTimeout(timer);
      handOut!(error, socket);
    };
    socket.once("error", settle).once(event, () => {
      socket.off("error", settle).ref();
      settle(null);
    });
    return undefined;
  };
  return agent;
}

export function connectTimeout(): Error {
  return new Error("the connection attempt timed out");
}

/** Sends requests over HTTP/1.1, one at a time on each connection. */
export function httpTransport(start: StartRequest): ClientTransport {
  return (url, { method, target, headers, body, onPart, onConnecting }, timeout, onProgress) =>
    new Promise((resolve) => {
      // `no-cache` keeps a caching proxy from answering a read.
      const sent = method === "GET" ? { ...headers, "cache-control": "no-cache" } : headers;
      const request = start(url, target, { method, headers: sent });
      let isSent = false;
      const fail = (exchanged: Exchanged | undefined): void => {
        resolve(exchanged);
        request.destroy();
      };
      const onError = (cause: Error): void => fail({ type: isSent ? "lost" : "unsent", cause });
      onConnecting?.(true);
      request.on("error", onError).on("close", () => isSent || onConnecting?.(false));
      request.on("socket", () => {
        isSent = true;
        onConnecting?.(false);
        request.end(body);
      });
      request.on("response", (response) => {
        const get = (name: string) => response.headers[name]?.toString() ?? null;
        const head = { status: response.statusCode!, headers: { get } };
        const parts: Uint8Array[] = [];
        onProgress(head);
        response.on("error", onError).on("data", (part: Buffer) => {
          if (!onPart?.(part, head)) parts.push(part);
          onProgress(head);
        });
        response.on("end", () => resolve({ type: "reply", reply: { ...head, body: joinBytes(parts) } }));
      });
      timeout.onEnd(() =>
        !isSent && timeout.reason === "timeout" ? onError(connectTimeout()) : fail(undefined),
      );
    });
}
