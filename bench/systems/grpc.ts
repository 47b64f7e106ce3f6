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

interface Pending {
  readonly onReply: OnReply;
  readonly isStream: boolean;
}

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const;
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 } as const;
const FRAME_HEAD_BYTES = 9;
const MAX_FRAME_BYTES = 16_384;
const FIRST_WINDOW_BYTES = 65_535;
/**
 * The size limit of a gRPC message. This client waits until a whole message fits into the HTTP/2 flow-control window of 64
 * KB. A server may keep half of that window closed, so a larger message might never be sent.
 */
const MAX_MESSAGE_BYTES = 32_000;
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
  readonly #unsent: (Pending & { readonly call: GrpcCall })[] = [];
  readonly #streams = new Map<number, Pending & { body: Buffer }>();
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
  #receivedBytes = 0;
  #failure: Error | null = null;

  constructor(port: number) {
    this.#socket = connect({ host: "127.0.0.1", port, noDelay: true });
    this.#socket.on("data", (bytes: Buffer) => this.#read(bytes));
    this.#socket.on("error", (error) => this.#fail(error));
    this.#socket.on("close", () => this.#fail(new Error("a connection was closed")));
    this.#output.push(PREFACE);
    this.#frame(FRAME.settings, 0, 0, NOTHING);
  }

  get isOpen(): boolean {
    return this.#failure === null;
  }

  /** Sends a unary request. `onReply` is called once, and never synchronously. The response may be up to 64 KB long. */
  call(call: GrpcCall, onReply: OnReply): void {
    this.#send(call, { onReply, isStream: false });
  }

  /** Sends one message and leaves the stream open. `onReply` gets each message, up to 64 KB in all, and an error at the end. */
  stream(call: GrpcCall, onReply: OnReply): void {
    this.#send(call, { onReply, isStream: true });
  }

  #send(call: GrpcCall, { onReply, isStream }: Pending): void {
    if (call.message.length > MAX_MESSAGE_BYTES)
      throw new RangeError(`a message may have ${MAX_MESSAGE_BYTES} bytes, not ${call.message.length}`);
    if (this.#failure !== null) return void setImmediate(onReply, this.#failure);
    this.#unsent.push({ call, onReply, isStream });
    // While incoming responses are being processed, defer the flush, so that the requests that they trigger share one socket
    // write.
    if (!this.#isReading) this.#flush();
  }

  close(): void {
    this.#socket.destroy();
  }

  #flush(): void {
    while (this.#unsent.length > 0) {
      const { call, onReply, isStream } = this.#unsent[0]!;
      if (MESSAGE_HEAD_BYTES + call.message.length > this.#sendWindow) break;
      this.#unsent.shift();
      this.#openStream(call, onReply, isStream);
    }
    if (this.#output.length > 0) this.#socket.write(Buffer.concat(this.#output));
    this.#output = [];
  }

  #openStream({ path, message }: GrpcCall, onReply: OnReply, isStream: boolean): void {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    this.#streams.set(stream, { onReply, isStream, body: NOTHING });
    const headers = [
      ...POST_OVER_HTTP,
      ...this.#header(":path", path),
      ...this.#header(":authority", "127.0.0.1"),
      ...this.#header("content-type", "application/grpc"),
      ...this.#header("te", "trailers"),
    ];
    this.#frame(FRAME.headers, FLAG.endHeaders, stream, Buffer.from(headers));
    const body = Buffer.allocUnsafe(MESSAGE_HEAD_BYTES + message.length);
    body[0] = 0;
    body.writeUInt32BE(message.length, 1);
    body.set(message, MESSAGE_HEAD_BYTES);
    this.#sendWindow -= body.length;
    for (let at = 0; at < body.length; at += MAX_FRAME_BYTES) {
      const end = at + MAX_FRAME_BYTES;
      this.#frame(
        FRAME.data,
        end >= body.length && !isStream ? FLAG.endStream : 0,
        stream,
        body.subarray(at, end),
      );
    }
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
      case FRAME.ping:
        if (!(flags & FLAG.ack)) this.#frame(type, FLAG.ack, 0, type === FRAME.ping ? payload : NOTHING);
        break;
      case FRAME.windowUpdate:
        if (stream === 0) this.#sendWindow += payload.readUInt32BE(0);
        break;
      case FRAME.goAway:
        // After GOAWAY, fail only new requests. Pending requests may still get responses before the server closes the
        // connection.
        this.#failure ??= new Error("the server takes no more calls");
        break;
    }
  }

  #takeData(stream: number, payload: Buffer): void {
    const open = this.#streams.get(stream);
    if (open) open.body = open.body.length === 0 ? payload : Buffer.concat([open.body, payload]);
    while (open?.isStream && open.body.length >= MESSAGE_HEAD_BYTES) {
      const end = MESSAGE_HEAD_BYTES + open.body.readUInt32BE(1);
      if (end > open.body.length) break;
      open.onReply(open.body.subarray(MESSAGE_HEAD_BYTES, end));
      open.body = open.body.subarray(end);
    }
    this.#receivedBytes += payload.length;
    if (this.#receivedBytes < MAX_FRAME_BYTES) return;
    const increment = Buffer.allocUnsafe(4);
    increment.writeUInt32BE(this.#receivedBytes);
    this.#frame(FRAME.windowUpdate, 0, 0, increment);
    this.#receivedBytes = 0;
  }

  #endStream(stream: number, isReset: boolean): void {
    const open = this.#streams.get(stream);
    this.#streams.delete(stream);
    if (open === undefined) return;
    const isAnswered = !isReset && open.body.length >= MESSAGE_HEAD_BYTES;
    open.onReply(isAnswered ? open.body.subarray(MESSAGE_HEAD_BYTES) : new Error("a gRPC call was refused"));
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    const open = [...this.#streams.values(), ...this.#unsent.splice(0)];
    this.#streams.clear();
    for (const { onReply } of open) onReply(error);
  }
}
