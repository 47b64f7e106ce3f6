import type { Socket } from "node:net";
import { connect } from "node:net";
import { connectRequest, ZOOKEEPER_CALLS } from "./zookeeper-calls.ts";

type OnReply = (reply: Buffer | Error) => void;

/**
 * The longest session timeout that a server grants with the usual tick time. This client sends no pings, so an idle session
 * expires after this time.
 */
const SESSION_MS = 40_000;
/** A reply begins with the request's number, a transaction's id, and an error code. */
const REPLY_HEAD_BYTES = 16;
const ERROR_AT = 12;
/** The request number (xid) that marks an incoming message as a watch event instead of a response. */
const WATCH_EVENT = -1;
const MULTI = 14;
/** The response to a failed transaction has this value instead of an operation code. */
const FAILED_OPERATION = -1;

export class ZooKeeperError extends Error {
  static readonly NO_NODE = -101;
  static readonly NODE_EXISTS = -110;
  readonly code: number;

  constructor(code: number) {
    super(`ZooKeeper returned error ${code}`);
    this.code = code;
  }
}

/** One session on one connection. Requests are pipelined, and the server answers them in their order. */
export class ZooKeeperConnection {
  readonly #socket: Socket;
  readonly #onEvent: () => void;
  readonly #waiting: { readonly call: Buffer; readonly onReply: OnReply }[] = [];
  #output: Buffer[] = [];
  #input: Buffer = Buffer.alloc(0);
  #hasSession = false;
  #isReading = false;
  #calls = 0;
  #failure: Error | null = null;

  /** `onEvent` is called when a watch fires. */
  constructor(port: number, onEvent: () => void = () => {}) {
    this.#onEvent = onEvent;
    this.#socket = connect({ host: "127.0.0.1", port, noDelay: true });
    this.#socket.on("data", (bytes: Buffer) => this.#read(bytes));
    this.#socket.on("error", (error) => this.#fail(error));
    this.#socket.on("close", () => this.#fail(new Error("a connection was closed")));
    this.#socket.write(connectRequest(SESSION_MS));
  }

  get isOpen(): boolean {
    return this.#failure === null;
  }

  /** Sends a request. `onReply` is called once, and never synchronously. */
  call(call: Buffer, onReply: OnReply): void {
    if (this.#failure !== null) return void setImmediate(onReply, this.#failure);
    const head = Buffer.allocUnsafe(8);
    head.writeInt32BE(4 + call.length, 0);
    head.writeInt32BE(++this.#calls, 4);
    this.#output.push(head, call);
    this.#waiting.push({ call, onReply });
    // While incoming responses are being processed, defer the flush, so that the requests that they trigger share one socket
    // write.
    if (!this.#isReading) this.#flush();
  }

  /** The requests of one tick share a write, as in the other systems' libraries. */
  ask(call: Buffer): Promise<Buffer> {
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork();
      process.nextTick(() => this.#socket.uncork());
    }
    return new Promise((resolve, reject) => {
      this.call(call, (reply) => (reply instanceof Error ? reject(reply) : resolve(reply)));
    });
  }

  /** Closes the connection and its session, so that the session does not expire during a later measurement. */
  close(): void {
    this.call(ZOOKEEPER_CALLS.closeSession(), () => this.#socket.destroy());
    this.#failure ??= new Error("the session is closed");
  }

  #flush(): void {
    if (!this.#hasSession || this.#output.length === 0) return;
    this.#socket.write(Buffer.concat(this.#output));
    this.#output = [];
  }

  #read(bytes: Buffer): void {
    const input = this.#input.length === 0 ? bytes : Buffer.concat([this.#input, bytes]);
    let at = 0;
    this.#isReading = true;
    while (at + 4 <= input.length) {
      const end = at + 4 + input.readInt32BE(at);
      if (end > input.length) break;
      this.#take(input.subarray(at + 4, end));
      at = end;
    }
    this.#isReading = false;
    this.#input = input.subarray(at);
    this.#flush();
  }

  #take(message: Buffer): void {
    if (!this.#hasSession) {
      this.#hasSession = true;
    } else if (message.readInt32BE(0) === WATCH_EVENT) {
      this.#onEvent();
    } else {
      const { call, onReply } = this.#waiting.shift()!;
      const code = message.readInt32BE(ERROR_AT);
      const body = message.subarray(REPLY_HEAD_BYTES);
      if (code !== 0) onReply(new ZooKeeperError(code));
      else if (call.readInt32BE(0) === MULTI && body.readInt32BE(0) === FAILED_OPERATION)
        onReply(new Error("ZooKeeper refused a transaction"));
      else onReply(body);
    }
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const { onReply } of this.#waiting.splice(0)) onReply(error);
  }
}
