import type { Socket } from "node:net";
import type { Urgency } from "../../shared/client/transport/exchange.ts";
import type { RaftLiteError } from "../../shared/errors.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { bodyIncomplete, bodyTooLarge, CLIENT_BODY_LIMIT_BYTES } from "../../shared/http/limits.ts";
import { problemReply } from "../../shared/http/reply.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import {
  BEAT,
  BEAT_MS,
  CANCEL,
  Channel,
  HEALTHY,
  LAST,
  MAX_BUFFERED_BYTES,
  MAX_HEAD_LENGTH,
  MORE,
  RETIRE,
} from "../channel.ts";
import { MAX_SHORT_LENGTH } from "../channel-outbox.ts";
import { defer } from "../defer.ts";
import { FastPathHeaders, FastPathRequest } from "./fast-path-request.ts";
import { nodeHttpHost } from "./http-host.ts";
import { discard, PlainResponse } from "./plain-response.ts";
import { callCanceled, ResponseRoom } from "./response-room.ts";
import type { ResponseReader, UnreadAnswers } from "./unread-answers.ts";
import type { Uploads } from "./uploads.ts";
import { noRoomForUpload } from "./uploads.ts";
import type { WatchStream } from "./watch/watch-stream.ts";

export interface ChannelOptions {
  /** Answers one request. Never rejects. */
  readonly handler: (request: HttpRequest) => Promise<Response>;
  readonly unread: UnreadAnswers;
  readonly uploads: Uploads;
  /** A channel without calls is closed after this time. */
  readonly keepAliveMs: number;
  /** A request's body must arrive completely within this time. */
  readonly bodyWithinMs: number;
}

/** What all channels of a port hold. */
export interface PortLoad {
  readonly channels: ReadonlySet<NodeEnd>;
  callsBytes: number;
}

/** The most memory that the open calls of one channel may hold, apart from long bodies, and an estimate for each call. */
const MAX_CALLS_BYTES = 64 << 20;
const CALL_BYTES = 1 << 10;
/** The same for all channels of a port. Beyond it, only channels with less than an equal share get new calls. */
const MAX_PORT_CALLS_BYTES = 128 << 20;
/** Renewals and probes may exceed both limits by this much, so that a program's watches cannot cost it its locks. */
const URGENT_EXTRA_BYTES = 4 << 20;
/** An estimate for the streamed result of a write, which holds its rows until they are sent. */
const STREAMED_RESULT_BYTES = 512 << 10;
/** After this many frames, other connections and the node's own work get a turn. */
const FRAMES_PER_TURN = 512;

/** Matches the clients' routes. The URL class would resolve a segment of dots, which could lead to any route. */
const REQUEST_LINE =
  /^(GET|PUT|POST|DELETE) (\/(?:v1|command|health|status)(?:\/(?!(?:\.|%2[eE]){1,2}(?:[/?\n]|$))[\w%.!~*'()-]*)*(?:\?[!"$-~]*)?)(?:\n|$)/;
const HEADER_LINE = /^([a-z-]+): ([ -~]*)$/gm;
/** The requests that may wait for a change. Others get no AbortSignal, which costs more than the rest of a read. */
const MAY_BLOCK = /^\/v1\/object\/|[?&]index=/;
/** The headers that only caches, proxies and Consul's clients read. */
const UNSENT = new Set([
  "cache-control",
  "x-accel-buffering",
  "x-consul-knownleader",
  "x-consul-lastcontact",
]);

interface ServedCall {
  readonly id: number;
  readonly bytes: number;
  urgency: Urgency;
  /** Takes the next part of the request's body. */
  onPart: ((part: Buffer) => void) | undefined;
  /** Each function releases something that the call holds. */
  readonly onEnd: (() => void)[];
}

/** The node's end of a channel (channel.ts). It passes each request to the port's ordinary handler. */
export class NodeEnd implements ResponseReader {
  readonly #channel: Channel;
  readonly #host: string;
  readonly #options: ChannelOptions;
  readonly #port: PortLoad;
  readonly #calls = new Map<number, ServedCall>();
  /** The long body, or part of one, that each call is sending. */
  readonly #unsent = new Map<ServedCall, string | Uint8Array>();
  #unsentBytes = 0;
  /** The memory of the calls that have ended, and whose short response waits for the window. */
  readonly #leaving = new Map<number, number>();
  #streamedResults = 0;
  readonly #room = new ResponseRoom();
  /** Includes canceled calls whose handlers are still running. */
  #callsBytes = 0;
  #lastId = 0;
  #known: { readonly text: string; readonly headers: FastPathHeaders } | undefined;
  #framesInTurn = 0;
  #idleMs = 0;
  #confirmedAtBeat = 0;
  #stalledMs = 0;
  #maxStalledMs: number;

  constructor(socket: Socket, early: Buffer, host: string, options: ChannelOptions, port: PortLoad) {
    this.#port = port;
    this.#host = host;
    this.#options = options;
    this.#maxStalledMs = options.keepAliveMs;
    this.#channel = new Channel(socket, early, (id, kind, head, body) => this.#read(id, kind, head, body));
    socket.on("data", () => this.#pace()).on("drain", () => socket.resume());
    socket.on("close", () => {
      for (const id of [...this.#calls.keys(), ...this.#leaving.keys()]) this.#drop(id);
      options.unread.end(this);
    });
  }

  get destroyed(): boolean {
    return this.#channel.socket.destroyed;
  }

  get writableLength(): number {
    return this.#unsentBytes;
  }

  get unsent(): Iterable<string | Uint8Array> {
    return this.#unsent.values();
  }

  /** The socket's own timeout would never end, because beats count as activity. */
  setTimeout(ms: number): void {
    this.#maxStalledMs = ms;
  }

  /** Must be called every `BEAT_MS`. */
  beat(isHealthy: boolean): void {
    const channel = this.#channel;
    const isOwed = this.#unsentBytes > 0 || channel.isBacklogged || channel.socket.isPaused();
    this.#stalledMs =
      isOwed && channel.confirmedBytes === this.#confirmedAtBeat ? this.#stalledMs + BEAT_MS : 0;
    this.#confirmedAtBeat = channel.confirmedBytes;
    this.#idleMs = this.#isIdle ? this.#idleMs + BEAT_MS : 0;
    if (this.#idleMs > this.#options.keepAliveMs || this.#stalledMs > this.#maxStalledMs) this.destroy();
    else channel.signal(channel.readBytes, BEAT, isHealthy ? HEALTHY : "");
  }

  retire(): void {
    this.#channel.signal(0, RETIRE);
  }

  closeIfIdle(): void {
    if (this.#isIdle) defer(() => this.#channel.socket.destroySoon());
  }

  get #isIdle(): boolean {
    return this.#calls.size + this.#leaving.size === 0;
  }

  destroy(): void {
    this.#channel.socket.destroy();
  }

  /** Stops reading until the client has read its responses, or until the next turn. */
  #pace(): void {
    const { socket } = this.#channel;
    const isBehind = socket.writableLength > MAX_BUFFERED_BYTES;
    if (!isBehind && this.#framesInTurn < FRAMES_PER_TURN) return;
    this.#framesInTurn = 0;
    socket.pause();
    if (!isBehind) defer(() => socket.writableLength > MAX_BUFFERED_BYTES || socket.resume());
  }

  #read(id: number, kind: number, head: string, body: Buffer): void {
    const isNew = head !== "";
    this.#framesInTurn++;
    // A number is never used again, so a late response cannot be taken for another call's.
    if (kind > CANCEL || isNew !== id > this.#lastId || head.length > MAX_HEAD_LENGTH) this.destroy();
    else if (kind === CANCEL) this.#drop(id);
    else if (isNew) this.#begin(id, kind, head, body);
    else this.#calls.get(id)?.onPart?.(body);
  }

  #begin(id: number, kind: number, head: string, body: Buffer): void {
    const call: ServedCall = {
      id,
      bytes: CALL_BYTES + head.length + body.length,
      // A refusal does not wait, because nothing would bound the refusals that do.
      urgency: 0,
      onPart: undefined,
      onEnd: [],
    };
    const [line, method = "", target = ""] = REQUEST_LINE.exec(head) ?? [];
    this.#lastId = id;
    this.#idleMs = 0;
    this.#calls.set(id, call);
    this.#count(call.bytes);
    if (line === undefined) this.#refuse(call, httpError(400, "bad-url", "invalid method or path"));
    else if (this.#isFull(method, target, head)) {
      const message = "too many calls are open on this connection: try again soon";
      this.#refuse(call, httpError(429, "overloaded", message, { outcome: "none" }));
    } else {
      const request = new FastPathRequest(method, target, this.#headersOf(head.slice(line.length)));
      const length = request.headers.contentLength ?? 0;
      const priority = request.headers.get("priority");
      call.urgency = priority === "u=0" ? 0 : priority === "u=1" ? 1 : 2;
      // A body is a view of the socket's chunk, all of which a blocking read would keep in memory.
      if (kind === LAST)
        request.body =
          body.length > 0 && MAY_BLOCK.test(target) ? Buffer.from(new Uint8Array(body).buffer) : body;
      else if (body.length === 0 && Number.isInteger(length) && length > 0)
        request.arriving = this.#receive(call, length);
      else this.destroy();
      if (!this.destroyed) this.#handle(call, request);
    }
  }

  #count(bytes: number): void {
    this.#callsBytes += bytes;
    this.#port.callsBytes += bytes;
  }

  #isFull(method: string, target: string, head: string): boolean {
    const { callsBytes, channels } = this.#port;
    // These writes can have long results, which cannot be refused afterwards.
    const mayBeLongWrite = method === "POST" || target.startsWith("/v1/txn");
    const resultsBytes = this.#unsentBytes + this.#streamedResults * STREAMED_RESULT_BYTES;
    const excessBytes = Math.max(
      this.#callsBytes + (mayBeLongWrite ? resultsBytes : 0) - MAX_CALLS_BYTES,
      this.#callsBytes > MAX_PORT_CALLS_BYTES / channels.size ? callsBytes - MAX_PORT_CALLS_BYTES : 0,
    );
    return excessBytes > 0 && (excessBytes > URGENT_EXTRA_BYTES || !head.includes("\npriority: u=0"));
  }

  #handle(call: ServedCall, request: FastPathRequest): void {
    const { method, target } = request;
    // A transaction's response says whether it has written. A POST's does not.
    const mayRefuse = method === "GET" || target.startsWith("/v1/txn");
    request.socket = this.#channel.socket;
    if (method === "GET")
      request.roomFor = (bytes) =>
        this.#calls.has(call.id) ? this.#room.take(bytes, call.onEnd) : Promise.reject(callCanceled());
    if (MAY_BLOCK.test(target)) {
      const hangUp = new AbortController();
      request.signal = hangUp.signal;
      call.onEnd.push(() => hangUp.abort("the call has ended"));
    }
    // Held until the handler returns, because canceling does not stop most handlers.
    this.#count(call.bytes);
    this.#options.handler(request).then(
      (response) => {
        this.#count(-call.bytes);
        try {
          if (this.#calls.has(call.id)) this.#respond(call, response, mayRefuse);
          else discard(response);
        } catch {
          // A program's own route may return a response whose body was read already.
          this.#cancel(call);
        }
      },
      () => this.destroy(),
    );
  }

  #refuse(call: ServedCall, error: RaftLiteError): void {
    this.#respond(call, problemReply(nodeHttpHost, error), false);
  }

  #headersOf(text: string): FastPathHeaders {
    if (this.#known?.text === text) return this.#known.headers;
    const values = new Map(Array.from(text.matchAll(HEADER_LINE), ([, name, value]) => [name!, value!]));
    this.#known = { text, headers: new FastPathHeaders(values.set("host", this.#host)) };
    return this.#known.headers;
  }

  /** Collects a long body. The handler runs meanwhile, so a request without a token frees its place at once. */
  #receive(call: ServedCall, length: number): Promise<Uint8Array> {
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    promise.catch(() => undefined);
    const { uploads, bodyWithinMs } = this.#options;
    const fail = (error: Error): void => {
      call.onPart = undefined;
      reject(error);
    };
    const isTooLarge = length > CLIENT_BODY_LIMIT_BYTES;
    const upload = isTooLarge
      ? null
      : uploads.begin(length, CLIENT_BODY_LIMIT_BYTES, () => fail(noRoomForUpload()));
    if (upload === null) {
      fail(isTooLarge ? bodyTooLarge(CLIENT_BODY_LIMIT_BYTES, length) : noRoomForUpload());
      return promise;
    }
    const timer = setTimeout(() => this.#cancel(call), bodyWithinMs);
    call.onPart = (part) => {
      if (upload.size + part.length > length) return this.destroy();
      upload.add(part);
      if (upload.size < length) return;
      clearTimeout(timer);
      call.onPart = undefined;
      resolve(upload.end());
    };
    call.onEnd.push(() => {
      clearTimeout(timer);
      upload.end();
      if (call.onPart !== undefined) fail(bodyIncomplete(null));
    });
    return promise;
  }

  #respond(call: ServedCall, given: Response, mayRefuse: boolean): void {
    // Many responses of medium size can fill the memory too, because nothing else limits how many wait on one channel.
    const isBehind = mayRefuse && this.#unsentBytes > MAX_BUFFERED_BYTES;
    const response = this.#options.unread.admit(given, this, isBehind ? MAX_SHORT_LENGTH : undefined);
    const { code, fields, content, watch } =
      response instanceof PlainResponse
        ? response
        : { code: response.status, fields: Object.fromEntries(response.headers), content: response.body };
    let head = String(code);
    for (const name in fields) if (!UNSENT.has(name)) head += `\n${name}: ${fields[name]}`;
    if (head.length > MAX_HEAD_LENGTH) {
      discard(response);
      this.#cancel(call);
    } else if (watch !== undefined) this.#sendWatch(call, head, watch);
    else if (content instanceof ReadableStream)
      this.#sendStream(call, head, content, fields["raft-outcome"] === "applied");
    else if (content === null || content.length <= MAX_SHORT_LENGTH) this.#finish(call, head, content ?? "");
    else {
      this.#sendHead(call, head);
      this.#sendLong(call, LAST, content, () => this.#end(call));
    }
  }

  /** A head travels as a short message, so the client sees early that its response has begun. */
  #sendHead({ id, urgency }: ServedCall, head: string): void {
    this.#channel.send(id, MORE, head, "", urgency);
  }

  #sendWatch(call: ServedCall, head: string, watch: WatchStream): void {
    call.onEnd.push(watch.close);
    this.#sendHead(call, head);
    watch.start({
      takesChunks: false,
      isEncrypted: false,
      write: (bytes, onSent) => this.#channel.send(call.id, MORE, "", bytes, call.urgency, onSent),
      end: () => this.#finish(call),
      destroy: () => this.#cancel(call),
    });
  }

  #sendStream(call: ServedCall, head: string, stream: ReadableStream<Uint8Array>, isOfWrite: boolean): void {
    const reader = stream.getReader();
    if (isOfWrite) {
      this.#streamedResults++;
      call.onEnd.push(() => this.#streamedResults--);
    }
    const next = (): void =>
      void reader
        .read()
        .then(({ done, value }) => {
          if (done) this.#finish(call);
          else if (this.#calls.has(call.id)) this.#sendLong(call, MORE, value, next);
        })
        .catch(() => this.#cancel(call));
    call.onEnd.push(() => void reader.cancel().catch(() => undefined));
    this.#sendHead(call, head);
    next();
  }

  /** Sends a body that counts toward the node's limit on unread responses until it has left. */
  #sendLong(call: ServedCall, kind: number, body: string | Uint8Array, onSent: () => void): void {
    if (this.#unsent.set(call, body).size === 1) this.#options.unread.begin(this, null);
    this.#unsentBytes += body.length;
    const release = (): void => {
      this.#releaseUnsent(call);
      onSent();
    };
    this.#channel.send(call.id, kind, "", body, call.urgency, release, kind === MORE);
  }

  #releaseUnsent(call: ServedCall): void {
    this.#unsentBytes -= this.#unsent.get(call)?.length ?? 0;
    if (!this.#unsent.delete(call) || this.#unsent.size > 0) return;
    this.#options.unread.end(this);
    this.#maxStalledMs = this.#options.keepAliveMs;
  }

  /** Ends the call with a short last part. While that waits for the window, it counts like an open call. */
  #finish(call: ServedCall, head = "", body: string | Uint8Array = ""): void {
    const { id, urgency } = call;
    if (!this.#end(call)) return;
    this.#channel.send(id, LAST, head, body, urgency);
    if (!this.#channel.isBacklogged || !this.#channel.whenSent(id, () => this.#drop(id))) return;
    // A character may take two bytes.
    const bytes = CALL_BYTES + 2 * (head.length + body.length);
    this.#leaving.set(id, bytes);
    this.#count(bytes);
  }

  #cancel({ id }: ServedCall): void {
    if (!this.#calls.has(id)) return;
    this.#drop(id);
    this.#channel.signal(id, CANCEL);
  }

  /** Ends a call, and discards what has not left of its response. */
  #drop(id: number): void {
    this.#end(this.#calls.get(id));
    this.#channel.drop(id);
    this.#count(-(this.#leaving.get(id) ?? 0));
    this.#leaving.delete(id);
  }

  /** Releases all that the call holds. Returns false if it had ended already. */
  #end(call: ServedCall | undefined): boolean {
    if (call === undefined || !this.#calls.delete(call.id)) return false;
    this.#count(-call.bytes);
    this.#releaseUnsent(call);
    for (const release of call.onEnd) release();
    return true;
  }
}
