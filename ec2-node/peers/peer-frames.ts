import { bodyText } from "../../shared/http/json.ts";
import type { ExchangeBody } from "../../shared/replica/ports.ts";
import { decodeUtf8 } from "../../shared/util/decode-text.ts";

/**
 * The wire format of a stream between two nodes: one frame for a request and one for its
 * reply. A frame is its body's length (4 bytes), a status as in HTTP (2 bytes, 0 in a request), the body's form (1
 * byte: text or bytes), and the body; numbers are big-endian.
 */

/** The protocol's name in the `upgrade` header. A change of the frame layout requires a new version number. */
export const PEER_PROTOCOL = "raft-lite-exchange/1";

/**
 * A header of the upgrade's response: how many RPCs may be in flight on the stream. Replies come in the order of the RPCs.
 * Release 0.13 sends one RPC at a time without it.
 */
export const PIPELINE_HEADER = "raft-lite-pipeline";

/** A header of the upgrade and of its response. Release 0.13 neither sends nor expects progress receipts without it. */
export const RECEIPTS_HEADER = "raft-lite-receipts";

/**
 * The status of a receipt: a progress frame that is sent while a request is still incomplete. Its body is the number of
 * bytes read from the stream so far.
 */
export const RECEIPT_STATUS = 102;

const HEADER_BYTES = 7;
/** About what a Buffer takes besides its bytes. */
const CHUNK_OVERHEAD_BYTES = 256;
const TEXT = 0;
const BYTES = 1;

export function encodeFrame(status: number, body: ExchangeBody): Buffer {
  const isText = typeof body === "string";
  const length = isText ? Buffer.byteLength(body) : body.length;
  const frame = Buffer.allocUnsafe(HEADER_BYTES + length);
  frame.writeUInt32BE(length, 0);
  frame.writeUInt16BE(status, 4);
  frame[6] = isText ? TEXT : BYTES;
  if (isText) frame.write(body, HEADER_BYTES);
  else frame.set(body, HEADER_BYTES);
  return frame;
}

export interface FrameSink {
  frame(status: number, body: ExchangeBody): void;
  /** Called if a text frame is not valid UTF-8. Nothing more is read. */
  badText(error: unknown): void;
  /** Called if a frame's declared length exceeds the limit. Nothing more is read. */
  tooLarge(): void;
}

/** Assembles frames from the chunks of a socket. */
export class PeerFrameReader {
  readonly #sink: FrameSink;
  readonly #limitBytes: number;
  /** The chunks of an incomplete frame. */
  #parts: Buffer[] = [];
  #size = 0;
  /** The length of the current frame including its header, or just the header's length until the header has arrived. */
  #wanted = HEADER_BYTES;
  #broken = false;

  constructor(limitBytes: number, sink: FrameSink) {
    this.#limitBytes = limitBytes;
    this.#sink = sink;
  }

  /** Whether a frame has arrived only in part. */
  get isMidFrame(): boolean {
    return this.#size > 0;
  }

  /** The memory that the unfinished frame takes. */
  get heldBytes(): number {
    return this.#size + this.#parts.length * CHUNK_OVERHEAD_BYTES;
  }

  push(chunk: Buffer): void {
    if (this.#broken) return;
    this.#parts.push(chunk);
    this.#size += chunk.length;
    if (this.#size < this.#wanted) return;
    const bytes = this.#parts.length === 1 ? chunk : Buffer.concat(this.#parts, this.#size);
    let at = 0;
    this.#parts = [];
    this.#size = 0;
    this.#wanted = HEADER_BYTES;
    while (at + HEADER_BYTES <= bytes.length) {
      const length = bytes.readUInt32BE(at);
      if (length > this.#limitBytes) {
        this.#broken = true;
        this.#sink.tooLarge();
        return;
      }
      const end = at + HEADER_BYTES + length;
      if (end > bytes.length) {
        this.#wanted = end - at;
        break;
      }
      this.#frame(bytes, at, end);
      if (this.#broken) return;
      at = end;
    }
    if (at === bytes.length) return;
    // A view would keep the frames before it in memory.
    this.#parts = [at === 0 ? bytes : Buffer.from(bytes.subarray(at))];
    this.#size = bytes.length - at;
  }

  #frame(bytes: Buffer, at: number, end: number): void {
    const status = bytes.readUInt16BE(at + 4);
    const content = bytes.subarray(at + HEADER_BYTES, end);
    let body: ExchangeBody;
    try {
      body = bytes[at + 6] === BYTES ? content : bodyText(content, decodeUtf8);
    } catch (error) {
      this.#broken = true;
      this.#sink.badText(error);
      return;
    }
    this.#sink.frame(status, body);
  }
}
