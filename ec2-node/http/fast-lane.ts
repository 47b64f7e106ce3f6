import { METHODS, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import type { HttpRequest } from "../../shared/http/request.ts";
import type { LaneRequest } from "./lane-request.ts";
import { KnownHeaders, readHead } from "./lane-request.ts";
import { PlainResponse } from "./plain-response.ts";
import type { UnreadAnswers } from "./unread-answers.ts";

/**
 * The fast path for the most frequent requests: reads and writes of keys over keep-alive connections. It parses them
 * from the socket and writes the responses to it, which takes much less processor time than node:http
 * (docs/benchmarks.md).
 *
 * Every connection begins here. With the first request that is not of the plainest form (lane-request.ts) it moves
 * to node:http permanently, with all of that request still unread. So long, odd, malformed and slow requests meet
 * node:http's own limits and timeouts.
 */
export interface FastLaneOptions {
  /** Answers one request. Never rejects. */
  readonly handler: (request: HttpRequest) => Promise<Response>;
  /** Takes the connection over. The bytes of unanswered requests are still unread in the socket. */
  readonly leave: (socket: Socket) => void;
  /** The first request of a connection is here. */
  readonly onUsed: (socket: Socket) => void;
  /** A connection that has not begun a request within this time is closed. */
  readonly firstWithinMs: number;
  /** A connection without a request under way is closed after this time. */
  readonly keepAliveMs: number;
  /** A request's body must be whole within this time. */
  readonly bodyWithinMs: number;
  /**
   * How long a connection keeps reading after its last response. Closing at once would destroy that response.
   */
  readonly lingerMs: number;
  readonly unread: UnreadAnswers;
}

export class FastLane {
  readonly #options: FastLaneOptions;
  readonly #open = new Set<LaneConnection>();
  readonly #ended: Socket[] = [];
  readonly #idleCheckMs: number;
  #idleTimer: NodeJS.Timeout | undefined;
  /** Each connection ends with the answer that is under way. */
  isClosing = false;

  constructor(options: FastLaneOptions) {
    this.#options = options;
    this.#idleCheckMs = Math.min(MOST_IDLE_CHECK_MS, options.firstWithinMs / 4, options.keepAliveMs / 4);
  }

  take(accepted: Socket): void {
    this.#open.add(new LaneConnection(accepted, this.#options, this));
    this.#idleTimer ??= setInterval(() => this.#checkIdle(), this.#idleCheckMs).unref();
  }

  forget(connection: LaneConnection): void {
    this.#open.delete(connection);
    if (this.#open.size > 0) return;
    clearInterval(this.#idleTimer);
    this.#idleTimer = undefined;
  }

  /** One timer for all connections: a socket's own timer would be set anew with every read and write. */
  #checkIdle(): void {
    for (const connection of this.#open) connection.checkIdle(this.#idleCheckMs);
  }

  /** Ends a connection that its client has ended. Thousands may do so at once, and each takes several system calls. */
  endSoon(socket: Socket): void {
    if (this.#ended.push(socket) === 1) setTimeout(() => this.#endSome(), 1);
  }

  #endSome(): void {
    for (const socket of this.#ended.splice(0, ENDS_PER_TURN)) socket.end();
    if (this.#ended.length > 0) setTimeout(() => this.#endSome(), 1);
  }

  closeIdle(): void {
    for (const connection of this.#open) if (!connection.isBusy) connection.destroy();
  }

  closeAll(): void {
    for (const connection of this.#open) connection.destroy();
  }
}

/** The longest interval between two idle checks. An idle connection is closed up to two intervals late. */
const MOST_IDLE_CHECK_MS = 1_000;
const ENDS_PER_TURN = 100;

/** How many bytes are buffered while an earlier request is unanswered. Then the client has to wait. */
const MOST_AHEAD_BYTES = 1 << 20;

class LaneConnection {
  readonly socket: Socket;
  readonly #options: FastLaneOptions;
  readonly #lane: FastLane;
  readonly #known = new KnownHeaders();
  /** Received bytes that are not used yet; `#readKept` joins the pieces. */
  #pieces: Buffer[] = [];
  #keptBytes = 0;
  /** The request that waits for its body, and where that lies in what is kept. */
  #begun: { readonly request: LaneRequest; readonly bodyAt: number; readonly end: number } | null = null;
  #bodyTimer: NodeJS.Timeout | undefined;
  #isUsed = false;
  #hasEnded = false;
  /** The last answer has been sent: nothing that still comes is read. */
  #isOver = false;
  /** The idle time, summed up by the idle checks. It does not grow while a request is under way. */
  #idleMs = 0;
  isBusy = false;

  constructor(accepted: Socket, options: FastLaneOptions, lane: FastLane) {
    this.#options = options;
    this.#lane = lane;
    this.socket = accepted;
    accepted.on("data", this.#onBytes);
    accepted.on("end", this.#onEnd).on("timeout", this.#onError);
    accepted.on("error", this.#onError).on("close", this.#onClose);
  }

  /** Ends the connection if it has been idle for too long, and never sooner. `sinceMs`: the time since the last check. */
  checkIdle(sinceMs: number): void {
    const { keepAliveMs, firstWithinMs } = this.#options;
    if (this.isBusy) return;
    // Counted from the first check after the last bytes came, so that a connection is never closed too soon.
    if (this.#idleMs > (this.#isUsed ? keepAliveMs : firstWithinMs)) this.destroy();
    this.#idleMs += sinceMs;
  }

  destroy(): void {
    this.socket.destroy();
  }

  readonly #onBytes = (bytes: Buffer): void => {
    if (this.#isOver) return;
    this.#idleMs = 0;
    if (!this.isBusy && this.#pieces.length === 0) {
      this.#read(bytes);
      return;
    }
    this.#pieces.push(bytes);
    this.#keptBytes += bytes.length;
    if (this.isBusy) {
      if (this.#keptBytes > MOST_AHEAD_BYTES) this.socket.pause();
    } else if (this.#begun === null || this.#keptBytes >= this.#begun.end) this.#readKept();
  };

  readonly #onEnd = (): void => {
    this.#hasEnded = true;
    if (!this.isBusy) this.#lane.endSoon(this.socket);
  };

  readonly #onError = (): void => {
    this.socket.destroy();
  };

  readonly #onClose = (): void => {
    clearTimeout(this.#bodyTimer);
    this.#lane.forget(this);
  };

  #readKept(): void {
    if (this.#keptBytes === 0) return;
    const bytes = this.#pieces.length === 1 ? this.#pieces[0]! : Buffer.concat(this.#pieces);
    this.#keep(NOTHING);
    this.#read(bytes);
  }

  /** Answers the first request of `bytes` if it is whole, and keeps what is left. */
  #read(bytes: Buffer): void {
    if (this.#begun === null) {
      const head = readHead(bytes, this.#known);
      if (head.type === "other") {
        this.#leave(bytes);
        return;
      }
      if (!this.#isUsed) {
        this.#isUsed = true;
        this.#options.onUsed(this.socket);
      }
      this.#begun = { request: head.request, bodyAt: head.bodyAt, end: head.bodyAt + head.bodyBytes };
    }
    const { request, bodyAt, end } = this.#begun;
    if (bytes.length < end) {
      this.#keep(bytes);
      this.#bodyTimer ??= setTimeout(this.#onError, this.#options.bodyWithinMs);
      return;
    }
    if (this.#bodyTimer !== undefined) {
      clearTimeout(this.#bodyTimer);
      this.#bodyTimer = undefined;
    }
    this.#begun = null;
    if (bytes.length > end) this.#keep(bytes.subarray(end));
    if (end > bodyAt) request.body = bytes.subarray(bodyAt, end);
    this.#answer(request);
  }

  #keep(bytes: Buffer): void {
    this.#keptBytes = bytes.length;
    this.#pieces = bytes.length === 0 ? [] : [bytes];
  }

  #answer(request: LaneRequest): void {
    this.isBusy = true;
    this.#options.handler(request).then(
      (response) => this.#send(this.#options.unread.admit(response, this.socket)),
      () => this.socket.destroy(),
    );
  }

  #send(response: Response): void {
    if (response instanceof PlainResponse && !(response.content instanceof ReadableStream)) {
      this.#write(response.code, response.fields, response.content ?? "");
      return;
    }
    response.arrayBuffer().then(
      (body) => this.#write(response.status, Object.fromEntries(response.headers), new Uint8Array(body)),
      () => this.socket.destroy(),
    );
  }

  #write(status: number, fields: Readonly<Record<string, string>>, body: string | Uint8Array): void {
    const socket = this.socket;
    if (socket.destroyed) return;
    // If bytes beyond Content-Length do not start a valid request, this response is the last on the connection.
    const isLast = this.#lane.isClosing || this.#hasEnded || !mayBeRequest(this.#pieces);
    const length = typeof body === "string" ? Buffer.byteLength(body) : body.length;
    const head = headText(status, fields, length, isLast ? 0 : this.#options.keepAliveMs);
    let isTaken: boolean;
    if (typeof body === "string") {
      // Text with as many bytes as characters is ASCII, which is the same in both and cheaper in one.
      isTaken = socket.write(head + body, length === body.length ? "latin1" : "utf8");
    } else {
      socket.cork();
      socket.write(head, "latin1");
      isTaken = socket.write(body);
      socket.uncork();
    }
    if (isLast) this.#finish();
    else if (isTaken) this.#next();
    else {
      // A client that does not read its answers gets no further ones.
      const { unread } = this.#options;
      unread.begin(socket, body);
      socket.once("drain", () => {
        unread.end(socket);
        socket.setTimeout(0);
        this.#next();
      });
    }
  }

  /** Ends the connection after its last answer. What still comes is dropped, for a limited time. */
  #finish(): void {
    const socket = this.socket;
    this.#isOver = true;
    this.#keep(NOTHING);
    socket.resume();
    socket.setTimeout(this.#options.keepAliveMs);
    socket.end(() => {
      const linger = setTimeout(() => socket.destroy(), this.#options.lingerMs);
      socket.once("close", () => clearTimeout(linger));
    });
  }

  #next(): void {
    this.isBusy = false;
    if (this.socket.isPaused()) this.socket.resume();
    if (this.#hasEnded) this.socket.end();
    else this.#readKept();
  }

  #leave(bytes: Buffer): void {
    const socket = this.socket;
    socket.off("data", this.#onBytes);
    socket.off("end", this.#onEnd).off("timeout", this.#onError);
    socket.off("error", this.#onError).off("close", this.#onClose);
    this.#keep(NOTHING);
    this.#lane.forget(this);
    socket.unshift(bytes);
    this.#options.leave(socket);
  }
}

const NOTHING = Buffer.alloc(0);

const METHOD_WORDS = METHODS.map((method) => `${method} `);

/** Whether the received bytes may be the beginning of a request. */
function mayBeRequest(pieces: readonly Buffer[]): boolean {
  if (pieces.length === 0) return true;
  let start = "";
  for (const piece of pieces) {
    start += piece.toString("latin1", 0, 32);
    if (start.length >= 32) break;
  }
  // Some clients send an empty line behind a body (RFC 9112, 2.2).
  start = start.replace(/^(?:\r\n)+/, "").slice(0, 32);
  return METHOD_WORDS.some((word) => start.startsWith(word) || word.startsWith(start));
}

function headText(
  status: number,
  fields: Readonly<Record<string, string>>,
  length: number,
  keepAliveMs: number,
): string {
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`;
  for (const name in fields) head += `${name}: ${fields[name]}\r\n`;
  head += `content-length: ${length}\r\ndate: ${httpDate()}\r\n`;
  return keepAliveMs === 0
    ? `${head}connection: close\r\n\r\n`
    : `${head}connection: keep-alive\r\nkeep-alive: timeout=${Math.floor(keepAliveMs / 1000)}\r\n\r\n`;
}

let dateText = "";
let dateSecond = 0;

/** RFC 9110, 5.6.7; made once a second. */
function httpDate(): string {
  const second = Math.floor(Date.now() / 1000);
  if (second !== dateSecond) {
    dateSecond = second;
    dateText = new Date(second * 1000).toUTCString();
  }
  return dateText;
}
