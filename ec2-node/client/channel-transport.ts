import type { ClientTransport, Exchanged } from "../../shared/client/transport/exchange.ts";
import { CHANNEL_PATH, CHANNEL_PROTOCOL, MAX_HEAD_LENGTH } from "../channel.ts";
import type { ChannelCall } from "./client-end.ts";
import { ClientEnd, TICK_MS } from "./client-end.ts";
import type { StartRequest } from "./http-transport.ts";
import { connectTimeout, httpTransport, MAX_CONNECT_MS, MAX_IDLE_MS } from "./http-transport.ts";

/** The pause before the next upgrade, after one was declined and after one has failed. */
const DECLINED_MS = 300_000;
const FAILED_MS = 1_000;
/** Each unanswered upgrade delays the next by this much. A load balancer may lead the next to another node. */
const ATTEMPT_TICKS = 1_250 / TICK_MS;
/** Some proxies leave an upgrade that they do not know unanswered. */
const IGNORED_TICKS = 500 / TICK_MS;
/** Leaves room for the `content-length` line. */
const MAX_TEXT_LENGTH = MAX_HEAD_LENGTH - 32;

/** Sends all requests for a node over one channel (channel.ts), or over HTTP/1.1 if its URL offers none. */
export function channelTransport(start: StartRequest): ClientTransport {
  const plain = httpTransport(start);
  const links = new Map<string, Link>();
  const transport: ClientTransport = (url, request, timeout, onProgress) => {
    const { method, target, headers, urgency = 2 } = request;
    let text = `${method} ${target}`;
    for (const name in headers) text += `\n${name}: ${headers[name]}`;
    if (urgency < 2) text += `\npriority: u=${urgency}`;
    if (text.length > MAX_TEXT_LENGTH) return plain(url, request, timeout, onProgress);
    const link = links.getOrInsertComputed(url, () => new Link(url, start, plain));
    return new Promise((resolve) =>
      link.send({ request, text, timeout, onProgress, resolve, id: 0, head: null, parts: [] }),
    );
  };
  transport.hasChannel = (url) => links.get(url)?.hasChannel ?? false;
  return transport;
}

/** An upgrade request that has had no response yet. */
interface Attempt {
  /** The ticks since its connection was opened; null until then. */
  openTicks: number | null;
}

/**
 * Opens the channels to one URL. A silent channel is not given up until a new connection gets through: if the node itself
 * is frozen, its calls are better off where they are.
 */
class Link {
  readonly #url: string;
  readonly #start: StartRequest;
  readonly #plain: ClientTransport;
  /** Oldest first. There are several only while retired or silent channels still have calls. */
  #ends: ClientEnd[] = [];
  /** The calls that wait for a channel. Nothing of them has been sent. */
  readonly #waiting = new Set<ChannelCall>();
  readonly #attempts = new Set<Attempt>();
  #ticksSinceAttempt = 0;
  #hasUpgraded = false;
  /** Null if calls wait for a channel. Otherwise they use HTTP/1.1, and the first one after this time also tries an upgrade. */
  #plainUntil: number | null;
  #timer: NodeJS.Timeout | undefined;
  #awakeAt = 0;

  constructor(url: string, start: StartRequest, plain: ClientTransport) {
    this.#url = url;
    this.#start = start;
    this.#plain = plain;
    // A URL with a path leads to a Durable Object or through an HTTP proxy.
    this.#plainUntil = new URL(url).pathname === "/" ? null : Number.POSITIVE_INFINITY;
  }

  get hasChannel(): boolean {
    return this.#ends.length > 0;
  }

  get #usableEnd(): ClientEnd | undefined {
    return this.#ends.find((end) => end.isUsable);
  }

  send(call: ChannelCall): void {
    this.#checkPause();
    const end = this.#usableEnd;
    if (end === undefined && this.#attempts.size === 0 && performance.now() >= (this.#plainUntil ?? 0))
      this.#upgrade();
    if (end !== undefined) end.add(call);
    else if (this.#plainUntil !== null) this.#sendPlain(call);
    else this.#wait(call);
  }

  #wait(call: ChannelCall): void {
    const { request, timeout } = call;
    this.#waiting.add(call);
    request.onConnecting?.(true);
    timeout.onEnd(() =>
      this.#giveUp(
        call,
        timeout.reason === "timeout" ? { type: "unsent", cause: connectTimeout() } : undefined,
      ),
    );
  }

  #sendPlain({ request, timeout, onProgress, resolve }: ChannelCall): void {
    resolve(this.#plain(this.#url, request, timeout, onProgress));
  }

  #giveUp(call: ChannelCall, exchanged: Exchanged | undefined): void {
    if (!this.#waiting.delete(call)) return;
    call.request.onConnecting?.(false);
    call.resolve(exchanged);
  }

  #sendWaiting(): void {
    const end = this.#usableEnd;
    if (end === undefined && this.#plainUntil === null) return;
    for (const call of this.#waiting) {
      this.#waiting.delete(call);
      if (end === undefined) this.#sendPlain(call);
      else end.add(call);
    }
  }

  #upgrade(): void {
    const attempt: Attempt = { openTicks: null };
    this.#attempts.add(attempt);
    this.#ticksSinceAttempt = 0;
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref();
    const headers = { connection: "upgrade", upgrade: CHANNEL_PROTOCOL };
    const request = this.#start(this.#url, CHANNEL_PATH, { headers, timeout: MAX_CONNECT_MS }).end();
    const settle = (plainMs: number | null): void => {
      if (!this.#attempts.delete(attempt)) return;
      this.#plainUntil = plainMs === null ? null : performance.now() + plainMs;
      for (const end of this.#ends) end.recordOvertaken();
      this.#sendWaiting();
    };
    request.on("socket", (socket) => {
      attempt.openTicks = 0;
      socket.unref();
    });
    request.on("timeout", () => {
      this.#attempts.delete(attempt);
      request.destroy();
    });
    request.on("error", (cause) => {
      if (attempt.openTicks !== null) settle(FAILED_MS);
      // A timeout shows nothing about the open channels, or about a later attempt.
      else if ("code" in cause || this.#attempts.size === 1) {
        for (const call of this.#waiting) this.#giveUp(call, { type: "unsent", cause });
        if ("code" in cause) settle(null);
      }
      this.#attempts.delete(attempt);
    });
    request.on("response", (response) => {
      const plainMs = response.statusCode! < 500 ? DECLINED_MS : FAILED_MS;
      // Once the body is read, the first call can use this connection.
      response.on("error", () => undefined).resume();
      request.on("close", () => void Promise.resolve(plainMs).then(settle));
    });
    request.on("upgrade", (response, socket, early) => {
      if (response.headers.upgrade !== CHANNEL_PROTOCOL) {
        socket.destroy();
        settle(DECLINED_MS);
        return;
      }
      this.#hasUpgraded = true;
      this.#ends.push(new ClientEnd(socket, early, this.#start.addressesOf(this.#url)));
      settle(null);
    });
  }

  /** No tick passes while the process is paused, as on AWS Lambda. Its connections may have been dropped meanwhile. */
  #checkPause(): void {
    const now = Date.now();
    if (now - this.#awakeAt >= MAX_IDLE_MS) for (const end of this.#ends) end.retire();
    this.#awakeAt = now;
  }

  #tick(): void {
    this.#checkPause();
    for (const end of this.#ends) end.tick();
    this.#ends = this.#ends.filter((end) => !end.isClosed);
    for (const attempt of this.#attempts) {
      if (attempt.openTicks !== null && ++attempt.openTicks >= IGNORED_TICKS && !this.#hasUpgraded)
        this.#plainUntil ??= 0;
    }
    this.#sendWaiting();
    const needsConnection = this.#waiting.size > 0 || this.#ends.some((end) => end.isInDoubt);
    if (++this.#ticksSinceAttempt > this.#attempts.size * ATTEMPT_TICKS && needsConnection) this.#upgrade();
    if (this.#ends.length + this.#attempts.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
