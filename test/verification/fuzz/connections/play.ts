import { once } from "node:events";
import type { Socket } from "node:net";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { ConnectionOptions } from "node:tls";
import { connect as connectTls } from "node:tls";
import type { Plan, Sent } from "./plan.ts";

/** How long a client stays after input to which the node owes no response. It only affects which orders are explored. */
const LINGER_MS = 40;
/** The pauses between a client's packets, in total. A busy node reads packets that follow each other closely as one. */
const PAUSES_MS = 100;

export interface Received {
  readonly status: number;
  readonly isLast: boolean;
  readonly body: string;
}

export interface Played {
  /** The whole responses to the plan's valid requests, in order. */
  readonly responses: readonly Received[];
  /** The node has neither answered all valid requests nor closed the connection. */
  readonly hasStalled: boolean;
}

/** Sends a plan's packets over a new connection to 127.0.0.1. */
export async function play(
  plan: Plan,
  port: number,
  tls: ConnectionOptions | undefined,
  patienceMs: number,
): Promise<Played> {
  const tcp = connect({ host: "127.0.0.1", port, noDelay: true }).on("error", () => undefined);
  const socket: Socket = tls ? connectTls({ ...tls, host: "127.0.0.1", socket: tcp }) : tcp;
  let text = "";
  const answered = Promise.withResolvers<boolean>();
  const responses = (): Received[] => responsesIn(text, plan.requests);
  const isUpgraded = (): boolean => responses().at(-1)?.status === 101;
  socket.on("error", () => undefined).on("close", () => answered.resolve(true));
  socket.setEncoding("latin1").on("data", (more: string) => {
    text += more;
    if (responses().length === plan.requests.length || isUpgraded()) answered.resolve(true);
  });
  if (plan.requests.length === 0) answered.resolve(true);
  const send = async (packets: readonly Buffer[]): Promise<void> => {
    for (const packet of packets) {
      socket.write(packet);
      await sleep(PAUSES_MS / packets.length);
    }
  };
  await once(socket, tls ? "secureConnect" : "connect").catch(() => undefined);
  // Leave the handshake's callback first: Node crashes if the TCP socket is reset inside it.
  await sleep(0);
  await send(plan.packets);
  let hasStalled = false;
  if (plan.ending === "wait") {
    const timer = setTimeout(() => answered.resolve(false), patienceMs);
    hasStalled = !(await answered.promise);
    clearTimeout(timer);
  }
  if (isUpgraded()) await send(plan.frames);
  if (plan.ending === "end") socket.end();
  if (plan.ending === "reset" && !tcp.destroyed) tcp.resetAndDestroy();
  else if (!plan.isIntact || plan.ending === "end" || isUpgraded()) await sleep(LINGER_MS);
  socket.destroy();
  return { responses: responses(), hasStalled };
}

/** Reads one response for each request, as a client would. Stops at an unfinished response, and after an upgrade. */
function responsesIn(text: string, requests: readonly Sent[]): Received[] {
  const responses: Received[] = [];
  let at = 0;
  while (responses.length < requests.length && responses.at(-1)?.status !== 101) {
    const bodyAt = text.indexOf("\r\n\r\n", at) + 4;
    if (bodyAt < 4) break;
    const head = text.slice(at, bodyAt);
    const status = Number(/^HTTP\/1\.1 (\d{3}) /.exec(head)?.[1]);
    const hasBody = status >= 200 && !requests[responses.length]!.isHead;
    const body = hasBody ? bodyIn(text, bodyAt, head) : { text: "", end: bodyAt };
    if (body === null) break;
    at = body.end;
    if (status !== 100)
      responses.push({ status, isLast: /^connection: close/im.test(head), body: body.text });
  }
  return responses;
}

function bodyIn(text: string, start: number, head: string): { text: string; end: number } | null {
  if (!/^transfer-encoding: chunked/im.test(head)) {
    const end = start + Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0);
    return end > text.length ? null : { text: text.slice(start, end), end };
  }
  let body = "";
  for (let at = start; ;) {
    const dataAt = text.indexOf("\r\n", at) + 2;
    const length = Number.parseInt(text.slice(at, dataAt), 16);
    at = dataAt + length + 2;
    if (dataAt < 2 || !(at <= text.length)) return null;
    if (length === 0) return { text: body, end: at };
    body += text.slice(dataAt, at - 2);
  }
}
