import type { NodeId } from "../../raft/types.ts";
import type { MessageFields } from "../../replica/codec/fields.ts";
import { badMessage, parseObject } from "../../replica/codec/fields.ts";
import { decodeUtf8, PackedReader, PackedWriter } from "../../replica/codec/packed.ts";
import type { NodeMessage } from "../../replica/messages.ts";
import { isSameBytes } from "../../util/same-bytes.ts";
import { BLANK_CHECKSUM, fillChecksum, verifyPacked } from "./checksum.ts";
import type { ExchangeHead, ExchangeRequest, ExchangeResponse, Introduction } from "./exchange.ts";
import { decodeMessage, packMessage, unpackMessage } from "./message-forms.ts";
import { decodeRequestHead, decodeResponseHead, encodeMessage } from "./wire.ts";

/**
 * The binary encoding of an exchange, for nodes with a persistent connection. It needs fewer bytes and far fewer allocations
 * than JSON. Messages that carry commands, or accompany every batch of commands, are packed. Rare messages stay JSON.
 *
 *     exchange = MAGIC, header (JSON text), checksum (a message), message …
 *     message  = kind, length, content
 *
 * A message of an unknown kind is skipped, like an unknown type in JSON.
 */

/** The first byte of a packed exchange. No JSON text begins with this byte. */
const MAGIC = 0xb1;

/** The bytes before the header: `MAGIC` and the header's length. */
const HEAD_AT = 5;

const JSON_MESSAGE = 0;
/** The estimated overhead of an entry or a command, beyond its payload. */
const HEADER_BYTES = 64;
const MESSAGE_BYTES = 192;

const utf8 = new TextEncoder();

// ---- encoding ----

/** Caches the encoded RPC headers, because the same header is sent with many RPCs. */
const packedHeads = new WeakMap<ExchangeHead, Uint8Array>();

/** Encodes an exchange. The encoding of `head` is cached by identity, so `head` must not be mutated. */
export function packExchange(head: ExchangeHead, messages: readonly NodeMessage[]): Uint8Array<ArrayBuffer> {
  let packedHead = packedHeads.get(head);
  if (packedHead === undefined) {
    packedHead = utf8.encode(JSON.stringify(head));
    packedHeads.set(head, packedHead);
  }
  let expected = packedHead.length + HEADER_BYTES;
  for (const message of messages) expected += expectedBytes(message);
  const writer = new PackedWriter(expected);
  writer.byte(MAGIC);
  writer.sized(packedHead);
  writer.raw(BLANK_CHECKSUM);
  for (const message of messages) {
    if (packMessage(message, writer)) continue;
    writer.byte(JSON_MESSAGE);
    // `text` writes the length prefix that every message needs.
    writer.text(encodeMessage(message));
  }
  const bytes = writer.finish();
  fillChecksum(bytes, HEAD_AT + packedHead.length);
  return bytes;
}

function expectedBytes(message: NodeMessage): number {
  let expected = MESSAGE_BYTES;
  if (message.type === "AppendEntries") {
    for (const { size } of message.entries) expected += size + HEADER_BYTES;
  } else if (message.type === "Forward") {
    for (const { bytes } of message.commands) expected += bytes.length + HEADER_BYTES;
  } else if (message.type === "SnapshotPart") {
    expected += message.bytes.length;
  }
  return expected;
}

// ---- decoding ----

/** Decodes a packed request. Throws a RaftLiteError `bad-message`, 400, as the JSON decoder does. */
export function unpackRequest(bytes: Uint8Array, self: NodeId, known?: KnownHeads): ExchangeRequest {
  return unpack(bytes, self, decodeRequestHead, known) as ExchangeRequest;
}

/** Like `unpackRequest`, for a response. */
export function unpackResponse(bytes: Uint8Array, self: NodeId, known?: KnownHeads): ExchangeResponse {
  return unpack(bytes, self, decodeResponseHead, known);
}

/** A cache of decoded request or response headers. A peer sends the same header with many exchanges in a row. */
export class KnownHeads {
  /** The cached headers, newest first, because the newest are the most likely to be in use. */
  readonly #heads: { readonly bytes: Uint8Array; readonly head: Introduction }[] = [];

  find(bytes: Uint8Array): Introduction | undefined {
    for (const known of this.#heads) if (isSameBytes(known.bytes, bytes)) return known.head;
    return undefined;
  }

  /** Caches a decoded header. Long headers are not cached, because any sender could otherwise fill the memory with them. */
  add(bytes: Uint8Array, head: Introduction): void {
    if (bytes.length > MAX_KNOWN_HEAD_BYTES) return;
    if (this.#heads.unshift({ bytes: bytes.slice(), head }) > MAX_KNOWN_HEADS) this.#heads.pop();
  }

  clear(): void {
    this.#heads.length = 0;
  }
}

/** The cache's capacity: enough for a cluster's nodes and a few transient senders. */
const MAX_KNOWN_HEADS = 16;
/** The size of the largest header that is cached. Names and addresses take a few hundred bytes. */
const MAX_KNOWN_HEAD_BYTES = 4096;

function unpack(
  bytes: Uint8Array,
  self: NodeId,
  decodeHead: (fields: MessageFields) => Introduction,
  known: KnownHeads | undefined,
): Introduction & { readonly messages: readonly NodeMessage[] } {
  const reader = new PackedReader(bytes);
  if (reader.byte() !== MAGIC) throw badMessage("the body is not a packed RPC");
  const packedHead = reader.sized();
  reader.skip(verifyPacked(bytes, HEAD_AT + packedHead.length));
  let head = known?.find(packedHead);
  if (head === undefined) {
    head = decodeHead(parseObject(decodeUtf8(packedHead)));
    known?.add(packedHead, head);
  }
  const messages: NodeMessage[] = [];
  while (!reader.atEnd) {
    const kind = reader.byte();
    const message =
      kind === JSON_MESSAGE
        ? decodeMessage(parseObject(reader.text()), head.id, self)
        : unpackMessage(kind, reader.section(), head.id, self);
    if (message !== null) messages.push(message);
  }
  return { ...head, messages };
}
