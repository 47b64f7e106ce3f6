import type { Agent, ClientRequest, RequestOptions } from "node:http";
import type { Socket } from "node:net";
import type { ClientTransport, Exchanged } from "../../shared/client/transport/exchange.ts";
import { USER_AGENT } from "../../shared/protocol/user-agent.ts";
import { joinBytes } from "../../shared/util/join-bytes.ts";

/**
 * How long an idle connection is kept, although a node allows 120 s. Behind a load balancer, an open connection stays at its
 * node after the balancer has taken that node out.
 */
export const MAX_IDLE_MS = 9_000;
export const MAX_CONNECT_MS = 10_000;

/**
 * Begins a request for `target` below a node's URL. The request emits "socket" only once its connection is open, and writes
 * nothing before that.
 */
export type StartRequest = (url: string, target: string, options: RequestOptions) => ClientRequest;

/** Creates a pool of kept-open connections. `ca` replaces Node's trusted authorities. An idle connection keeps no process alive. */
export function connectionPool(ca: string | undefined): StartRequest {
  const agents = new Map<boolean, Agent>();
  const urls = new Map<string, URL>();
  return (url, target, options) => {
    const { protocol, hostname, port, pathname } = urls.getOrInsertComputed(url, () => new URL(url));
    const usesTls = protocol === "https:";
    // Importing node:http would load Node's whole fetch implementation.
    const http = process.getBuiltinModule(usesTls ? "node:https" : "node:http");
    const agent = agents.getOrInsertComputed(usesTls, () => {
      const trust = ca && { secureContext: process.getBuiltinModule("node:tls").createSecureContext({ ca }) };
      const kept = { keepAlive: true, timeout: MAX_IDLE_MS, maxFreeSockets: Number.POSITIVE_INFINITY };
      return withOpenSockets(new http.Agent({ ...kept, ...trust }), usesTls ? "secureConnect" : "connect");
    });
    // The target is appended as it is, because the URL class would resolve the keys "." and "..".
    const path = (pathname === "/" ? "" : pathname) + target;
    const headers = { "user-agent": USER_AGENT, ...options.headers };
    return http.request({ ...options, agent, host: hostname.replace(/^\[|\]$/g, ""), port, path, headers });
  };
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
