import type { Socket } from "node:net";
import { connect } from "node:net";

/**
 * A minimal gRPC client over one HTTP/2 connection (RFC 9113). It writes the frames itself, so that a gRPC call costs the
 * load generator about as much as an HTTP/1.1 request. The cost matters, because the generator shares processors with the
 * servers.
 *
 * Response headers are not decoded. A failed unary call is recognised by a response without a message.
 */

export interface GrpcCall {
  readonly path: string;
  readonly message: Buffer;
}

type OnReply = (reply: Buffer | Error) => void;

interface Stream {
  readonly id: number;
  readonly onReply: OnReply;
  readonly staysOpen: boolean;
  /** The rest of the request, which waits for the server's flow control. */
  unsent: Buffer;
  sendWindow: number;
  received: Buffer[];
}

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const;
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 } as const;
const FRAME_HEAD_BYTES = 9;
const MAX_FRAME_BYTES = 16_384;
const FIRST_WINDOW_BYTES = 65_535;
/** The window that this client grants, for the connection and for each stream. It never makes a server wait. */
const RECEIVE_WINDOW_BYTES = 1 << 30;
const INITIAL_WINDOW_SETTING = 4;
const SETTING_BYTES = 6;
/** A message's header holds a compression flag and the length. */
const MESSAGE_HEAD_BYTES = 5;
/**
 * HPACK indexes (RFC 7541): `:method: POST` and `:scheme: http` in the static table. `NEWEST_HEADER` is the first index of
 * the dynamic table.
 */
const POST_OVER_HTTP = [0x83, 0x86];
const NEWEST_HEADER = 62;
const NOTHING = Buffer.alloc(0);

export class GrpcConnection {
  readonly #socket: Socket;
  readonly #streams = new Map<number, Stream>();
  readonly #sending = new Set<Stream>();
  /**
   * A copy of the server's HPACK dynamic table, newest header first. Eviction is not implemented, because this client's few
   * distinct headers never fill the table.
   */
  readonly #indexed: string[] = [];
  #output: Buffer[] = [];
  #input: Buffer = NOTHING;
  #isReading = false;
  #nextStream = 1;
  #sendWindow = FIRST_WINDOW_BYTES;
  #firstStreamWindow = FIRST_WINDOW_BYTES;
  #receivedBytes = 0;
  #failure: Error | null = null;

  constructor(port: number, host = "127.0.0.1") {
    this.#socket = connect({ host, port, noDelay: true });
    this.#socket.on("data", (bytes: Buffer) => this.#read(bytes));
    this.#socket.on("error", (error) => this.#fail(error));
    this.#socket.on("close", () => this.#fail(new Error("a connection was closed")));
    this.#output.push(PREFACE);
    const setting = Buffer.concat([Buffer.of(0, INITIAL_WINDOW_SETTING), uint32(RECEIVE_WINDOW_BYTES)]);
    this.#frame(FRAME.settings, 0, 0, setting);
    this.#frame(FRAME.windowUpdate, 0, 0, uint32(RECEIVE_WINDOW_BYTES));
  }

  get isOpen(): boolean {
    return this.#failure === null;
  }

  /** Sends a unary request. `onReply` is called once, and never synchronously. */
  call(call: GrpcCall, onReply: OnReply): void {
    this.#send(call, onReply, false);
  }

  /** Sends one message and leaves the stream open. `onReply` gets each message, and an error at the end. */
  stream(call: GrpcCall, onReply: OnReply): void {
    this.#send(call, onReply, true);
  }

  #send(call: GrpcCall, onReply: OnReply, staysOpen: boolean): void {
    if (this.#failure !== null) return void setImmediate(onReply, this.#failure);
    this.#openStream(call, onReply, staysOpen);
    // While incoming responses are being processed, defer the flush, so that the requests that they trigger share one socket
    // write.
    if (!this.#isReading) this.#flush();
  }

  close(): void {
    this.#socket.destroy();
  }

  #flush(): void {
    for (const stream of this.#sending) this.#sendData(stream);
    if (this.#output.length > 0) this.#socket.write(Buffer.concat(this.#output));
    this.#output = [];
  }

  #openStream({ path, message }: GrpcCall, onReply: OnReply, staysOpen: boolean): void {
    const id = this.#nextStream;
    this.#nextStream += 2;
    const headers = [
      ...POST_OVER_HTTP,
      ...this.#header(":path", path),
      ...this.#header(":authority", "127.0.0.1"),
      ...this.#header("content-type", "application/grpc"),
      ...this.#header("te", "trailers"),
    ];
    this.#frame(FRAME.headers, FLAG.endHeaders, id, Buffer.from(headers));
    const body = Buffer.allocUnsafe(MESSAGE_HEAD_BYTES + message.length);
    body[0] = 0;
    body.writeUInt32BE(message.length, 1);
    body.set(message, MESSAGE_HEAD_BYTES);
    const stream = {
      id,
      onReply,
      staysOpen,
      unsent: body,
      sendWindow: this.#firstStreamWindow,
      received: [],
    };
    this.#streams.set(id, stream);
    this.#sending.add(stream);
  }

  /** Sends as much of a request as the windows of the connection and of the stream allow. */
  #sendData(stream: Stream): void {
    while (stream.unsent.length > 0) {
      const bytes = Math.min(stream.unsent.length, MAX_FRAME_BYTES, this.#sendWindow, stream.sendWindow);
      if (bytes <= 0) return;
      const flags = bytes === stream.unsent.length && !stream.staysOpen ? FLAG.endStream : 0;
      this.#frame(FRAME.data, flags, stream.id, stream.unsent.subarray(0, bytes));
      stream.unsent = stream.unsent.subarray(bytes);
      stream.sendWindow -= bytes;
      this.#sendWindow -= bytes;
    }
    this.#sending.delete(stream);
  }

  /**
   * Encodes a header with HPACK: as a literal the first time, and by its table index afterwards, as gRPC's own clients do.
   * The table is searched by value alone, which works because no two of this client's headers have the same value.
   */
  #header(name: string, value: string): number[] {
    const age = this.#indexed.indexOf(value);
    if (age >= 0) return [0x80 | (NEWEST_HEADER + age)];
    this.#indexed.unshift(value);
    return [0x40, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)];
  }

  #frame(type: number, flags: number, stream: number, payload: Buffer): void {
    const head = Buffer.allocUnsafe(FRAME_HEAD_BYTES);
    head.writeUIntBE(payload.length, 0, 3);
    head[3] = type;
    head[4] = flags;
    head.writeUInt32BE(stream, 5);
    this.#output.push(head, payload);
  }

  #read(bytes: Buffer): void {
    const input = this.#input.length === 0 ? bytes : Buffer.concat([this.#input, bytes]);
    let at = 0;
    this.#isReading = true;
    while (at + FRAME_HEAD_BYTES <= input.length) {
      const start = at + FRAME_HEAD_BYTES;
      const end = start + input.readUIntBE(at, 3);
      if (end > input.length) break;
      this.#take(input[at + 3]!, input[at + 4]!, input.readUInt32BE(at + 5), input.subarray(start, end));
      at = end;
    }
    this.#isReading = false;
    this.#input = input.subarray(at);
    this.#flush();
  }

  #take(type: number, flags: number, stream: number, payload: Buffer): void {
    switch (type) {
      case FRAME.data:
        this.#takeData(stream, payload);
        break;
      case FRAME.headers:
      case FRAME.reset:
        if (type === FRAME.reset || flags & FLAG.endStream) this.#endStream(stream, type === FRAME.reset);
        break;
      case FRAME.settings:
        if (!(flags & FLAG.ack)) this.#takeSettings(payload);
        break;
      case FRAME.ping:
        if (!(flags & FLAG.ack)) this.#frame(type, FLAG.ack, 0, payload);
        break;
      case FRAME.windowUpdate: {
        const open = this.#streams.get(stream);
        if (stream === 0) this.#sendWindow += payload.readUInt32BE(0);
        else if (open) open.sendWindow += payload.readUInt32BE(0);
        break;
      }
      case FRAME.goAway:
        // After GOAWAY, fail only new requests. Pending requests may still get responses before the server closes the
        // connection.
        this.#failure ??= new Error("the server is no longer accepting calls");
        break;
    }
  }

  #takeSettings(payload: Buffer): void {
    for (let at = 0; at < payload.length; at += SETTING_BYTES) {
      if (payload.readUInt16BE(at) !== INITIAL_WINDOW_SETTING) continue;
      const growth = payload.readUInt32BE(at + 2) - this.#firstStreamWindow;
      this.#firstStreamWindow += growth;
      for (const stream of this.#sending) stream.sendWindow += growth;
    }
    this.#frame(FRAME.settings, FLAG.ack, 0, NOTHING);
  }

  #takeData(stream: number, payload: Buffer): void {
    const open = this.#streams.get(stream);
    open?.received.push(payload);
    if (open?.staysOpen) deliverMessages(open);
    this.#receivedBytes += payload.length;
    if (this.#receivedBytes < RECEIVE_WINDOW_BYTES / 2) return;
    this.#frame(FRAME.windowUpdate, 0, 0, uint32(this.#receivedBytes));
    this.#receivedBytes = 0;
  }

  #endStream(stream: number, isReset: boolean): void {
    const open = this.#streams.get(stream);
    if (open === undefined) return;
    this.#streams.delete(stream);
    this.#sending.delete(open);
    const body = joined(open.received);
    const isAnswered = !isReset && body.length >= MESSAGE_HEAD_BYTES;
    open.onReply(isAnswered ? body.subarray(MESSAGE_HEAD_BYTES) : new Error("a gRPC call was refused"));
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    const open = [...this.#streams.values()];
    this.#streams.clear();
    this.#sending.clear();
    for (const { onReply } of open) onReply(error);
  }
}

/** Passes on the complete messages that an open stream has received. */
function deliverMessages(stream: Stream): void {
  let body = joined(stream.received);
  while (body.length >= MESSAGE_HEAD_BYTES) {
    const end = MESSAGE_HEAD_BYTES + body.readUInt32BE(1);
    if (end > body.length) break;
    stream.onReply(body.subarray(MESSAGE_HEAD_BYTES, end));
    body = body.subarray(end);
  }
  stream.received = body.length === 0 ? [] : [body];
}

function joined(parts: readonly Buffer[]): Buffer {
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
