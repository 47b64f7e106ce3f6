import type { Socket } from "node:net";
import { defer } from "./defer.ts";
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
/** The node's sign of life. The number counts the bytes that the node has read, and the head is `HEALTHY` or empty. */
export const BEAT = 3;
/** The node asks the client to send new calls over a new connection. */
export const RETIRE = 4;
/** The number counts the windowed bytes that have arrived since the last receipt. */
const RECEIPT = 5;
/** Added to the kind of a frame whose body has passed the send window. */
const WINDOWED = 0x80;

export const HEALTHY = "healthy";
/** Below the second of silence after which a client's blocking read would probe the node. */
export const BEAT_MS = 800;
/** The same as node:http's limit for a request's head. */
export const MAX_HEAD_LENGTH = 16 << 10;
/** A longer body passes the send window, so that it cannot delay a renewal, a probe or a beat. */
export const MAX_SHORT_LENGTH = 2 << 10;
/** With this much in the socket's buffer, the other end is not reading. */
export const MAX_BUFFERED_BYTES = 1 << 20;

const HEADER_BYTES = 9;
const PIECE_BYTES = 60 << 10;
/** This much is written at once, so that the other end can begin while this one is still producing frames. */
const EARLY_WRITE_BYTES = 16 << 10;
/** The send window's first estimate, which the first receipt corrects. */
const MAX_ROUND_TRIP_MS = 1_000;
const NOTHING: Buffer = Buffer.alloc(0);
const RESOLVED = Promise.resolve();
/** Captured once, because Jest's fake timers replace it. */
const { nextTick } = process;

export type OnFrame = (id: number, kind: number, head: string, body: Buffer) => void;

interface LongBody {
  readonly id: number;
  readonly kind: number;
  rest: Buffer;
  readonly onSent: (() => void) | undefined;
}

/** One end of a channel. The frames of one tick share a write. */
export class Channel {
  /** The channels that the next tick flushes. One change may reach thousands. */
  static readonly #due: Channel[] = [];
  readonly socket: Socket;
  sentBytes = 0;
  readBytes = 0;
  /** The windowed bytes that the other end has confirmed. */
  confirmedBytes = 0;
  readonly #onFrame: OnFrame;
  /** The start of an incomplete frame. */
  #input = NOTHING;
  /** The frames for the next write, one character for each byte. */
  #output = "";
  #onSent: (() => void)[] = [];
  #isDue = false;
  readonly #window = new SendWindow((slice) => this.#addSlice(slice), MAX_ROUND_TRIP_MS);
  /** The bodies of one piece, and the larger ones, by call. The two queues take turns, and so do the bodies in each. */
  readonly #queues = [new Map<number, LongBody>(), new Map<number, LongBody>()] as const;
  #turn: 0 | 1 = 0;
  /** The piece that the window has not let out completely. */
  #piece: (Omit<LongBody, "rest"> & { left: number }) | null = null;
  #unconfirmedBytes = 0;

  /** `early`: the bytes that came with the upgrade. */
  constructor(socket: Socket, early: Buffer, onFrame: OnFrame) {
    this.socket = socket;
    this.#onFrame = onFrame;
    const destroy = () => socket.destroy();
    if (early.length > 0) socket.unshift(early);
    socket.setNoDelay(true).setTimeout(0).on("error", destroy).on("end", destroy);
    socket.on("data", (chunk: Buffer) => this.#read(chunk)).resume();
  }

  /**
   * Sends a part of a message. Calls `onSent` when the kernel has taken it, unless the call is dropped or the channel closes.
   * After a long body, the message's next part must wait for that.
   */
  send(id: number, kind: number, head = "", body: string | Uint8Array = "", onSent?: () => void): void {
    if (body.length > MAX_SHORT_LENGTH) {
      // The head does not wait, so that the other end sees calls in order, and sees that a response has begun.
      if (head !== "") this.#output += frameHeader(id, MORE, head.length, 0) + head;
      const rest = bufferOf(body);
      this.#queues[rest.length > PIECE_BYTES ? 1 : 0].set(id, { id, kind, rest, onSent });
    } else {
      const isAscii = typeof body === "string" && Buffer.byteLength(body) === body.length;
      const text = isAscii ? body : bufferOf(body).toString("latin1");
      this.#output += frameHeader(id, kind, head.length, text.length) + head + text;
      if (onSent !== undefined) this.#onSent.push(onSent);
    }
    if (this.#output.length >= EARLY_WRITE_BYTES) this.#write();
    this.#flushSoon();
  }

  /** Discards what is left of a call's long body. */
  drop(id: number): void {
    for (const queue of this.#queues) queue.delete(id);
  }

  #read(chunk: Buffer): void {
    const bytes = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
    this.readBytes += chunk.length;
    let at = 0;
    while (at + HEADER_BYTES <= bytes.length && !this.socket.destroyed) {
      const bodyAt = at + HEADER_BYTES + bytes.readUInt16BE(at + 5);
      const end = bodyAt + bytes.readUInt16BE(at + 7);
      if (end > bytes.length) break;
      const id = bytes.readUInt32BE(at);
      const kind = bytes[at + 4]! & ~WINDOWED;
      if (bytes[at + 4] !== kind) this.#confirmSoon(end - bodyAt);
      if (kind === RECEIPT) {
        this.confirmedBytes += id;
        this.#window.confirm(this.confirmedBytes, "receipt");
        this.#flushSoon();
      } else {
        const body = end > bodyAt ? bytes.subarray(bodyAt, end) : NOTHING;
        this.#onFrame(id, kind, bytes.toString("latin1", at + HEADER_BYTES, bodyAt), body);
      }
      at = end;
    }
    this.#input = at === bytes.length ? NOTHING : bytes.subarray(at);
  }

  /** One receipt covers a turn of the event loop, so that a busy process does not look like a slow link. */
  #confirmSoon(bytes: number): void {
    if (this.#unconfirmedBytes === 0 && bytes > 0) defer(this.#flush);
    this.#unconfirmedBytes += bytes;
  }

  /** A tick that a microtask schedules runs after all microtasks, and so after every call that this turn has resumed. */
  #flushSoon(): void {
    if (!this.#isDue && Channel.#due.push(this) === 1) void RESOLVED.then(() => nextTick(Channel.#flushDue));
    this.#isDue = true;
  }

  static #flushDue(): void {
    for (const channel of Channel.#due.splice(0)) channel.#flush();
  }

  readonly #flush = (): void => {
    const { socket } = this;
    this.#isDue = false;
    if (socket.destroyed) return;
    if (this.#unconfirmedBytes > 0) this.#output += frameHeader(this.#unconfirmedBytes, RECEIPT, 0, 0);
    this.#unconfirmedBytes = 0;
    if (this.#hasNextPiece) {
      socket.cork();
      // The buffer is checked too, because receipts can be forged.
      while (this.#hasNextPiece && socket.writableLength < MAX_BUFFERED_BYTES) this.#addPiece();
      socket.uncork();
    }
    if (this.#output !== "") this.#write();
  };

  get #hasNextPiece(): boolean {
    return this.#piece === null && this.#queues[0].size + this.#queues[1].size > 0;
  }

  /** Passes the next piece to the window. */
  #addPiece(): void {
    const other = this.#turn === 0 ? 1 : 0;
    if (this.#queues[other].size > 0) this.#turn = other;
    const queue = this.#queues[this.#turn];
    const body = queue.values().next().value!;
    const { id, kind, rest, onSent } = body;
    const left = Math.min(rest.length, PIECE_BYTES);
    queue.delete(id);
    if (left === rest.length) this.#piece = { id, kind, onSent, left };
    else {
      this.#piece = { id, kind: MORE, onSent: undefined, left };
      body.rest = rest.subarray(left);
      queue.set(id, body);
    }
    this.#window.add(rest.subarray(0, left));
  }

  #addSlice(slice: Buffer): void {
    const piece = this.#piece!;
    piece.left -= slice.length;
    if (piece.left === 0) this.#piece = null;
    if (piece.left === 0 && piece.onSent) this.#onSent.push(piece.onSent);
    this.#output += frameHeader(piece.id, (piece.left === 0 ? piece.kind : MORE) | WINDOWED, 0, slice.length);
    this.#write(slice);
  }

  #write(slice?: Buffer): void {
    const { socket } = this;
    const [output, callbacks] = [this.#output, this.#onSent];
    this.#output = "";
    this.#onSent = [];
    this.sentBytes += output.length + (slice?.length ?? 0);
    const onWritten = (error?: Error | null): void => {
      if (error) return;
      for (const onSent of callbacks) onSent();
      if (this.#hasNextPiece) this.#flushSoon();
    };
    if (slice === undefined) socket.write(output, "latin1", onWritten);
    else {
      socket.cork();
      socket.write(output, "latin1");
      socket.write(slice, onWritten);
      socket.uncork();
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
