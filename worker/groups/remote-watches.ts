import { authorization } from "../../shared/http/access/auth.ts";
import { webHost } from "../../shared/http/host.ts";
import type { WatchMessage } from "../../shared/http/object/method-answer.ts";
import { watchMessage, watchReply } from "../../shared/http/object/method-answer.ts";
import { checkMethod } from "../../shared/http/object/method-call.ts";
import { parseTypedArgument } from "../../shared/http/object/typed-argument.ts";
import { parameter, parametersOf } from "../../shared/http/parameters.ts";
import { percentDecoded } from "../../shared/http/percent-decoded.ts";
import {
  ACKS_PROTOCOL,
  POLL_MS,
  SOCKET_PROTOCOL,
  TOKEN_PROTOCOL,
} from "../../shared/protocol/object-calls.ts";
import type { PlatformSocket } from "../platform/platform-types.ts";
import { openWatch } from "./forward.ts";
import type { GroupMachine, GroupTarget } from "./handle.ts";
import { NORMAL_CLOSURE, useSockets } from "./sockets.ts";
import { watchedText } from "./watched-read.ts";

/** The server side of raft-lite/client's `watch`, which runs in the routing Worker. */

const PROTOCOL_HEADER = "sec-websocket-protocol";

/** The routing Worker's end of a WebSocket to a group's member. */
interface WorkerSocket extends PlatformSocket {
  accept(): void;
  addEventListener(type: string, listener: (event: { readonly data?: unknown }) => void): void;
}

export function isUpgrade({ method, headers }: Request): boolean {
  return method === "GET" && headers.get("upgrade")?.toLowerCase() === "websocket";
}

function protocolsOf({ headers }: Request): string[] {
  return (headers.get(PROTOCOL_HEADER) ?? "").split(",").map((name) => name.trim());
}

/** Copies a token from a socket's subprotocol to the header `authorization`, where the guard and `authorize` look for it. */
export function withSocketToken(request: Request): Request {
  if (!isUpgrade(request)) return request;
  const offered = protocolsOf(request).find((name) => name.startsWith(TOKEN_PROTOCOL)) ?? "";
  const token = percentDecoded(offered.slice(TOKEN_PROTOCOL.length).replace(/../g, "%$&")) ?? "";
  if (!/^[!-~]+$/.test(token)) return request;
  const headers = new Headers(request.headers);
  headers.set("authorization", authorization(token));
  return new Request(request, { headers });
}

/** Parses the argument in a socket's URL. No later message of the socket can change it. */
export function parseSocketArgument(read: string, { url }: Request): unknown {
  return parseTypedArgument(read, parameter({ parameters: parametersOf(url) }, "argument") ?? "");
}

export async function openRemoteSocket(
  machine: GroupMachine,
  target: GroupTarget,
  read: string,
  request: Request,
  validUntil: number | undefined,
): Promise<Response> {
  checkMethod(machine, read, true);
  const argument = parseSocketArgument(read, request);
  const hasAcks = protocolsOf(request).includes(ACKS_PROTOCOL);
  const reply = await openWatch(target, watchedText(machine, read, argument, true), { hasAcks, validUntil });
  if (reply.status === 101 && protocolsOf(request).includes(SOCKET_PROTOCOL))
    reply.headers.set(PROTOCOL_HEADER, SOCKET_PROTOCOL);
  return reply;
}

/**
 * Waits until the digest of the watched result differs from `known`. The routing Worker waits on a WebSocket, so that the
 * member's Durable Object can hibernate.
 */
export async function longPoll(
  target: GroupTarget,
  watched: string,
  known: string,
  signal: AbortSignal,
): Promise<Response> {
  const opened = await openWatch(target, watched);
  const { webSocket } = opened as { readonly webSocket?: WorkerSocket | null };
  if (!webSocket) return opened;
  const { promise, resolve } = Promise.withResolvers<WatchMessage | null>();
  const end = (): void => resolve(null);
  const timer = setTimeout(end, signal.aborted ? 0 : POLL_MS);
  signal.addEventListener("abort", end);
  webSocket.addEventListener("close", end);
  webSocket.addEventListener("error", end);
  webSocket.addEventListener("message", ({ data }) => {
    const message = watchMessage(String(data));
    if (message.digest !== known) resolve(message);
  });
  webSocket.accept();
  const message = await promise;
  clearTimeout(timer);
  useSockets([webSocket], (socket) => socket.close(NORMAL_CLOSURE));
  return watchReply(webHost, message);
}
