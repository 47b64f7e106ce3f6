import type { Socket } from "node:net";
import type { Urgency } from "../shared/client/transport/exchange.ts";
import type { WaitingCall } from "./channel-outbox.ts";
import { ChannelOutbox, MAX_PIECE_BYTES, MAX_SHORT_LENGTH } from "./channel-outbox.ts";
import { afterMicrotasks, defer } from "./defer.ts";
import { SendWindow } from "./peers/send-window.ts";

/**
 * The wire format of a channel: one upgraded connection that carries all calls of a process to a node
 * (docs/internals/client-transport.md). A frame is a number (4 bytes), a kind (1), the lengths of its head and its body (2
 * each), the head and the body. Only a message's first frame has a head: `METHOD target` or the status, and then one
 * `name: value` line for each header.
 */

/** The protocol's name in the `upgrade` header. A change of the frame layout requires a new version number. */
export const CHANNEL_PROTOCOL = "raft-lite-calls/1";
export const CHANNEL_PATH = "/v1/channel";

/** A message's last frame, or one that more will follow. The number is the call's, and rises with each new call. */
export const LAST = 0;
export const MORE = 1;
/** The sender has abandoned the call. */
export const CANCEL = 2;
/** The node's sign of life. The number counts the bytes of the whole frames that it has read, and the head is `HEALTHY` or empty. */
export const BEAT = 3;
/** The node asks the client to send new calls over a new connection. */
export const RETIRE = 4;
/** The number counts the bytes in the bodies of `WINDOWED` frames that have arrived since the last receipt. */
const RECEIPT = 5;
/** Added to the kind of a frame that asks for a receipt. */
const WINDOWED = 0x80;
/** One byte for call 0, which does not exist. Its receipt confirms all earlier frames. */
const MARK = `${frameHeader(0, MORE | WINDOWED, 0, 1)}.`;

export const HEALTHY = "healthy";
/** Below the second of silence after which a client's blocking read would probe the node. */
export const BEAT_MS = 800;
/** The same as node:http's limit for a request's head. */
export const MAX_HEAD_LENGTH = 16 << 10;
/** With this much in the socket's buffer, the other end is not reading. */
export const MAX_BUFFERED_BYTES = 1 << 20;

const HEADER_BYTES = 9;
/** Short messages may exceed the window by this much, so that they need not wait for the receipts of long bodies. */
const SHORT_EXTRA_BYTES = 16 << 10;
/** This much is written at once, so that the other end can begin while this one is still producing frames. */
const EARLY_WRITE_BYTES = 16 << 10;
/** The send window's first estimate, which the first receipt corrects. */
const MAX_ROUND_TRIP_MS = 1_000;
/** Bounds the memory for an end that sends no receipts. A full window has far fewer marks on their way. */
const MAX_MARKS = 4_096;
const NOTHING: Buffer = Buffer.alloc(0);
const RESOLVED = Promise.resolve();

export type OnFrame = (id: number, kind: number, head: string, body: Buffer) => void;

/** One end of a channel. The frames of one tick share a write, and all of them count toward the send window. */
export class Channel {
  /** The channels that the next tick flushes. One change may reach thousands. */
  static readonly #due: Channel[] = [];
  static #isScheduled = false;
  readonly socket: Socket;
  sentBytes = 0;
  /** Counts only whole frames. */
  readBytes = 0;
  /** The sent bytes that the other end has confirmed. */
  confirmedBytes = 0;
  /** Counts the marks and receipts that have arrived. They come only while kilobytes are crossing the link. */
  transfers = 0;
  readonly #onFrame: OnFrame;
  readonly #numberOf: ((key: number) => number) | undefined;
  /** The start of an incomplete frame. */
  #input = NOTHING;
  /** The frames for the next write, one character for each byte. */
  #output = "";
  #onSent: (() => void)[] = [];
  #isDue = false;
  readonly #window = new SendWindow(() => undefined, MAX_ROUND_TRIP_MS);
  readonly #outbox = new ChannelOutbox();
  /** The offsets after the marks that await a receipt, and after the newest mark. */
  readonly #marks: number[] = [];
  #markedBytes = 0;
  #unconfirmedBytes = 0;

  /**
   * `early`: the bytes that came with the upgrade. Calls may overtake each other, but their numbers must rise. So a client
   * passes keys of its own to `send`, and `numberOf` is asked for a call's number when its head leaves.
   */
  constructor(socket: Socket, early: Buffer, onFrame: OnFrame, numberOf?: (key: number) => number) {
    this.socket = socket;
    this.#onFrame = onFrame;
    this.#numberOf = numberOf;
    const destroy = () => socket.destroy();
    if (early.length > 0) socket.unshift(early);
    socket.setNoDelay(true).setTimeout(0).on("error", destroy).on("end", destroy);
    socket.on("data", (chunk: Buffer) => this.#read(chunk)).resume();
  }

  /** True while messages wait for the window. */
  get isBacklogged(): boolean {
    return this.#outbox.calls.size > 0;
  }

  /**
   * Sends a part of a message, after the call's earlier parts. Calls `onSent` when the kernel has taken it, unless the call is
   * dropped or the channel closes. `isChunk`: see `WaitingPart`.
   */
  send(
    key: number,
    kind: number,
    head = "",
    body: string | Uint8Array = "",
    urgency: Urgency = 2,
    onSent?: () => void,
    isChunk = false,
  ): void {
    const { calls } = this.#outbox;
    const mayLeave = urgency === 0 ? !calls.has(key) : calls.size === 0 && this.#hasRoom(true);
    if (mayLeave && body.length <= MAX_SHORT_LENGTH) {
      this.#addShort(head === "" ? key : (this.#numberOf?.(key) ?? key), kind, head, body);
      if (onSent !== undefined) this.#onSent.push(onSent);
      this.#markIfDue();
    } else
      this.#outbox.add(key, { kind, head, body, isUrgent: urgency < 2, isChunk, hasBegun: false, onSent });
    this.#flushSoon();
  }

  /** Sends a frame that is no part of a message. It never waits. */
  signal(number: number, kind: number, head = ""): void {
    this.#addShort(number, kind, head, "");
    this.#flushSoon();
  }

  /** Sets the `onSent` of the call's last part. Returns false if no part waits. */
  whenSent(key: number, onSent: () => void): boolean {
    const part = this.#outbox.calls.get(key)?.parts.at(-1);
    if (part !== undefined) part.onSent = onSent;
    return part !== undefined;
  }

  /** Discards all of a call that has not left. */
  drop(key: number): void {
    this.#outbox.drop(key);
  }

  #read(chunk: Buffer): void {
    const bytes = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
    let at = 0;
    while (at + HEADER_BYTES <= bytes.length && !this.socket.destroyed) {
      const bodyAt = at + HEADER_BYTES + bytes.readUInt16BE(at + 5);
      const end = bodyAt + bytes.readUInt16BE(at + 7);
      if (end > bytes.length) break;
      const id = bytes.readUInt32BE(at);
      const kind = bytes[at + 4]! & ~WINDOWED;
      const isWindowed = bytes[at + 4] !== kind;
      this.readBytes += end - at;
      if (isWindowed) this.#confirmSoon(end - bodyAt);
      if (kind === RECEIPT) this.#readReceipt(id);
      else if (id !== 0 || !isWindowed) {
        const body = end > bodyAt ? bytes.subarray(bodyAt, end) : NOTHING;
        this.#onFrame(id, kind, bytes.toString("latin1", at + HEADER_BYTES, bodyAt), body);
      }
      at = end;
    }
    this.#input = at === bytes.length ? NOTHING : bytes.subarray(at);
  }

  #readReceipt(marks: number): void {
    this.transfers++;
    this.confirmedBytes = this.#marks.splice(0, marks).at(-1) ?? this.confirmedBytes;
    this.#window.confirm(this.confirmedBytes, "receipt");
    if (this.isBacklogged) this.#flushSoon();
  }

  /** One receipt covers a turn of the event loop, so that a busy process does not look like a slow link. */
  #confirmSoon(bytes: number): void {
    this.transfers++;
    if (this.#unconfirmedBytes === 0 && bytes > 0) defer(this.#confirm);
    this.#unconfirmedBytes += bytes;
  }

  readonly #confirm = (): void => {
    this.#output += frameHeader(this.#unconfirmedBytes, RECEIPT, 0, 0);
    this.#unconfirmedBytes = 0;
    this.#flush();
  };

  #flushSoon(): void {
    if (!this.#isDue) Channel.#due.push(this);
    this.#isDue = true;
    if (!Channel.#isScheduled) void RESOLVED.then(Channel.#schedule);
    Channel.#isScheduled = true;
  }

  /** The flag does not wait for the tick, because a test's fake timers may lose that. */
  static #schedule(): void {
    Channel.#isScheduled = false;
    afterMicrotasks(Channel.#flushDue);
  }

  static #flushDue(): void {
    for (const channel of Channel.#due.splice(0)) {
      channel.#isDue = false;
      channel.#flush();
    }
  }

  #flush(): void {
    const { socket } = this;
    if (socket.destroyed) return;
    socket.cork();
    // The buffer is checked too, because receipts can be forged.
    do this.#markIfDue();
    while (this.isBacklogged && socket.writableLength < MAX_BUFFERED_BYTES && this.#addNext());
    if (this.#output !== "" || this.#onSent.length > 0) this.#write();
    socket.uncork();
  }

  /** The last piece may exceed the window. A window that is never full would not grow. */
  #hasRoom(isForShort: boolean): boolean {
    const limit = this.#window.bytes + (isForShort ? this.#pieceBytes + SHORT_EXTRA_BYTES : 0);
    return this.sentBytes + this.#output.length - this.confirmedBytes < limit;
  }

  /** Also the distance between marks, so a full window always has some on their way. */
  get #pieceBytes(): number {
    return Math.min(MAX_PIECE_BYTES, Math.floor(this.#window.bytes / 3));
  }

  /** Adds the next message or piece to the output. Returns false if there is none, or no room for it. */
  #addNext(): boolean {
    const outbox = this.#outbox;
    const pieceBytes = this.#pieceBytes;
    const call = outbox.next(pieceBytes);
    if (call === null || !this.#hasRoom(outbox.hasShort)) return false;
    const part = call.parts[0]!;
    const isShort = part.body.length <= MAX_SHORT_LENGTH && !part.hasBegun;
    if (part.head !== "") call.id = this.#numberOf?.(call.key) ?? call.key;
    const bytes = isShort
      ? this.#addShort(call.id, part.kind, part.head, part.body)
      : this.#addPiece(call, pieceBytes);
    const isComplete = isShort || part.body.length === 0;
    if (isComplete && part.onSent !== undefined) this.#onSent.push(part.onSent);
    outbox.recordSent(call, bytes, isComplete);
    return true;
  }

  #addShort(id: number, kind: number, head: string, body: string | Uint8Array): number {
    const isAscii = typeof body === "string" && Buffer.byteLength(body) === body.length;
    const text = isAscii ? body : bufferOf(body).toString("latin1");
    if (this.#output.length >= EARLY_WRITE_BYTES) this.#write();
    this.#output += frameHeader(id, kind, head.length, text.length) + head + text;
    return HEADER_BYTES + head.length + text.length;
  }

  /** A head leaves with its first piece, because a node limits the time from one to the body's end. */
  #addPiece({ id, parts }: WaitingCall, pieceBytes: number): number {
    const part = parts[0]!;
    const body = bufferOf(part.body);
    const piece = body.subarray(0, pieceBytes);
    if (part.head !== "") this.#output += frameHeader(id, MORE, part.head.length, 0) + part.head;
    part.head = "";
    part.body = body.subarray(piece.length);
    part.hasBegun = true;
    this.#output += frameHeader(id, part.body.length === 0 ? part.kind : MORE, 0, piece.length);
    this.#write(piece);
    return piece.length;
  }

  #markIfDue(): void {
    if (this.sentBytes + this.#output.length - this.#markedBytes < this.#pieceBytes) return;
    if (this.#marks.length >= MAX_MARKS) return;
    this.#output += MARK;
    this.#markedBytes = this.#window.count(this.sentBytes + this.#output.length - this.#markedBytes);
    this.#marks.push(this.#markedBytes);
  }

  #write(piece?: Buffer): void {
    const { socket } = this;
    const [output, callbacks] = [this.#output, this.#onSent];
    this.#output = "";
    this.#onSent = [];
    this.sentBytes += output.length + (piece?.length ?? 0);
    const onWritten = (error?: Error | null): void => {
      if (error) return;
      for (const onSent of callbacks) onSent();
      if (this.isBacklogged) this.#flushSoon();
    };
    if (piece === undefined) socket.write(output, "latin1", onWritten);
    else {
      socket.write(output, "latin1");
      socket.write(piece, onWritten);
    }
  }
}

/** Returns one character for each byte. Numbers are big-endian, and `id` wraps around. */
function frameHeader(id: number, kind: number, head: number, body: number): string {
  const number = String.fromCharCode(id >>> 24, (id >>> 16) & 255, (id >>> 8) & 255, id & 255);
  return number + String.fromCharCode(kind, head >> 8, head & 255, body >> 8, body & 255);
}

function bufferOf(body: string | Uint8Array): Buffer {
  return typeof body === "string"
    ? Buffer.from(body)
    : Buffer.from(body.buffer, body.byteOffset, body.length);
}
