import { RaftLiteError } from "../errors.ts";
import type { NodeId } from "../raft/types.ts";
import { badMessage } from "../replica/codec/fields.ts";
import type { NodeReporter } from "../replica/observe/node-reporter.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { Clock, ExchangeBody, SendQueue, TransportReply } from "../replica/ports.ts";
import { TransportError } from "../replica/ports.ts";
import type { Turns } from "../replica/turns.ts";
import type { IncarnationHistory } from "../storage/incarnation-history.ts";
import { sizeText } from "../text/size-text.ts";
import { fromBase64 } from "../util/base64.ts";
import { joinBytes } from "../util/join-bytes.ts";
import { problemReply } from "./problem-reply.ts";
import type { ExchangeReply, RequestHead, RpcPart } from "./wire/exchange.ts";
import { encodeExchange } from "./wire/wire.ts";

/**
 * Splits RPCs that are too large for a proxy. Each part is an exchange without messages. The receiver reassembles the RPC,
 * handles it, and answers in its reply to the last part. A release that knows no parts answers them like any exchange
 * without messages.
 *
 * RPCs are split only after a large one has failed, so a direct connection pays nothing.
 */

export interface SenderParts {
  readonly clock: Clock;
  readonly incarnations: IncarnationHistory;
  readonly options: ReplicaOptions;
  readonly reporter: NodeReporter;
  readonly turns: Turns;
}

/** The reply to each part but the last. */
const PART_TAKEN = { status: 202, body: '{"ok":true,"part":true}' } as const;
/** The upper bound for the first part size that is tried. Proxies commonly allow 1 MiB. */
const FIRST_LIMIT_BYTES = 1_000_000;
/** The smallest part size. Smaller parts would make a large value take hundreds of RPCs. */
const MIN_LIMIT_BYTES = 16_000;
/**
 * A learned limit on the body size expires after this time, because the proxy may have been changed. Learning the limit
 * again costs a few RPCs.
 */
const LIMIT_KEPT_MS = 60_000;
/** A receiver's limits: the size of one RPC (the same as for POST /raft), the number of RPCs, and their total size. */
const MAX_RPC_BYTES = 16 << 20;
const MAX_OPEN_RPCS = 16;
const MAX_OPEN_BYTES = 2 * MAX_RPC_BYTES;
/** An incomplete RPC is dropped if its next part does not arrive within this time. */
const PART_TIMEOUT_MS = 30_000;
/** The slowest link speed that is supported for large messages. An RPC's timeout grows with its size at this rate. */
const SLOWEST_BYTES_PER_MS = 200;
/**
 * Timeouts are rounded up to multiples of this step, so that few distinct durations occur. Hosts keep a separate timer list
 * for each duration.
 */
const TRANSFER_STEP_MS = 50;
/**
 * The limit of that growth where the timeout restarts with each progress receipt. Without it, a leader would need over ten
 * seconds to notice that its large entries are lost.
 */
const MAX_EXTRA_WITH_RECEIPTS_MS = 2000;

const utf8 = new TextEncoder();

export function byteLength(body: ExchangeBody): number {
  return typeof body === "string" ? utf8.encode(body).length : body.length;
}

/** Returns the time to add to the timeout of a message of this size. */
function transferMs(bytes: number): number {
  return Math.ceil(bytes / SLOWEST_BYTES_PER_MS / TRANSFER_STEP_MS) * TRANSFER_STEP_MS;
}

/** Posts RPCs, whole or in parts, and learns how large a body may be at each address. */
export class PartSender {
  readonly #parts: SenderParts;
  readonly #limits = new Map<string, { readonly bytes: number; readonly until: number }>();
  #rpcs = 0;

  constructor(parts: SenderParts) {
    this.#parts = parts;
  }

  /** Like `Transport.post`, but splits a large body. Each part gets `timeoutMs` plus its transfer time. */
  post(head: RequestHead, body: ExchangeBody, timeoutMs: number, queue?: SendQueue): Promise<TransportReply> {
    const limit = this.#limitAt(head.to);
    // Only text is split: binary bodies use a stream or Workers RPC, where no proxy limits them. A character takes at most
    // three bytes in UTF-8, so a text of up to a third of the limit fits without being measured.
    if (typeof body === "string" && 3 * body.length > limit) {
      const bytes = utf8.encode(body);
      if (bytes.length > limit) return this.#postParts(head, bytes, limit, timeoutMs);
    }
    return this.#post(head, body, timeoutMs, queue);
  }

  /** The size of the largest request that an RPC with this body makes. */
  requestBytes(address: string, body: ExchangeBody): number {
    return typeof body === "string" ? Math.min(byteLength(body), this.#limitAt(address)) : body.length;
  }

  /**
   * Tests whether an RPC failed because its requests, of up to `bytes`, were too large. It sends an empty part to the same
   * address. If that gets through, later RPCs are split into smaller parts. Resolves with whether the part size was reduced.
   */
  async shrink(head: RequestHead, bytes: number, timeoutMs: number): Promise<boolean> {
    if (bytes <= MIN_LIMIT_BYTES) return false;
    const empty = partBody(head, { call: "", offset: 0, total: 1, data: "" });
    const reply = await this.#post(head, empty, timeoutMs).catch(() => null);
    if (reply === null || !isTaken(reply)) return false;
    const { clock, reporter } = this.#parts;
    const half = Math.min(FIRST_LIMIT_BYTES, Math.floor(bytes / 2), this.#limitAt(head.to));
    const limit = Math.max(MIN_LIMIT_BYTES, half);
    if (!this.#limits.has(head.to)) {
      const message = `Splitting large RPCs to ${head.to}, because one of ${sizeText(bytes)} did not get through`;
      reporter.report({ type: "notice", message });
    }
    this.#limits.set(head.to, { bytes: limit, until: clock.now() + LIMIT_KEPT_MS });
    return true;
  }

  #limitAt(address: string): number {
    const limit = this.#limits.get(address);
    return limit !== undefined && this.#parts.clock.now() < limit.until
      ? limit.bytes
      : Number.POSITIVE_INFINITY;
  }

  #post(
    { to }: RequestHead,
    body: ExchangeBody,
    timeoutMs: number,
    queue?: SendQueue,
  ): Promise<TransportReply> {
    const { transport } = this.#parts.options.host;
    const extraMs = transferMs(body.length);
    const isCapped = extraMs > MAX_EXTRA_WITH_RECEIPTS_MS && transport.getsReceipts?.(to);
    return transport.post(to, body, timeoutMs + (isCapped ? MAX_EXTRA_WITH_RECEIPTS_MS : extraMs), queue);
  }

  async #postParts(
    head: RequestHead,
    bytes: Uint8Array,
    limit: number,
    timeoutMs: number,
  ): Promise<TransportReply> {
    const rpcId = `${this.#parts.incarnations.run}-${++this.#rpcs}`;
    const total = bytes.length;
    const room = limit - byteLength(partBody(head, { call: rpcId, offset: total, total, data: "" }));
    // Base64 turns 3 bytes into 4. A huge header must not leave the data less than half of the limit.
    const step = 3 * Math.floor(Math.max(room, limit / 2) / 4);
    for (let offset = 0; ; offset += step) {
      const data = bytes.subarray(offset, offset + step).toBase64();
      const reply = await this.#post(head, partBody(head, { call: rpcId, offset, total, data }), timeoutMs);
      if (offset + step >= total || (reply.status !== 200 && !isTaken(reply))) return reply;
      // Only a release without parts answers an unfinished RPC with 200.
      if (reply.status === 200) {
        this.#limits.delete(head.to);
        throw new TransportError("broken", `${head.to} no longer accepts split RPCs`);
      }
      if (!this.#parts.turns.isRunning) throw new TransportError("broken", "this node has stopped");
    }
  }
}

/** A probe's padding is among the bytes that are being split, so the parts must not repeat it. */
function partBody({ padding: _, ...head }: RequestHead, part: RpcPart): string {
  return encodeExchange({ ...head, part, messages: [] });
}

function isTaken({ status, body }: TransportReply): boolean {
  return status === PART_TAKEN.status && body === PART_TAKEN.body;
}

interface PartialRpc {
  readonly parts: Uint8Array[];
  bytes: number;
  at: number;
}

/** Reassembles RPCs that peers have split into parts. */
export class PartReceiver {
  /** The incomplete RPCs, by sender and RPC id, oldest first. */
  readonly #open = new Map<string, PartialRpc>();

  /** Adds a part. Returns the RPC's whole body if this was the last part, and otherwise the reply to this part. */
  take(from: NodeId, { call: rpcId, offset, total, data }: RpcPart, now: number): string | ExchangeReply {
    const bytes = fromBase64(data);
    if (bytes === null) return problemReply(badMessage('field "data" of an RPC part must be base64'));
    if (total > MAX_RPC_BYTES || offset + bytes.length > total)
      return problemReply(
        badMessage(`an RPC part must lie within its RPC, which is limited to ${MAX_RPC_BYTES} bytes`),
      );
    const key = `${from} ${rpcId}`;
    const open = this.#open.get(key) ?? { parts: [], bytes: 0, at: now };
    if (offset > open.bytes) {
      const message = "the earlier parts of this RPC are missing";
      return problemReply(new RaftLiteError("parts-missing", message, { status: 409 }));
    }
    // A duplicate part is acknowledged and ignored, because a proxy may repeat a request.
    if (offset < open.bytes || bytes.length === 0) return { ...PART_TAKEN, peer: null };
    open.parts.push(bytes);
    open.bytes += bytes.length;
    open.at = now;
    this.#open.delete(key);
    if (open.bytes === total) return new TextDecoder().decode(joinBytes(open.parts));
    this.#open.set(key, open);
    this.expire(now);
    return { ...PART_TAKEN, peer: null };
  }

  /** Drops incomplete RPCs that have timed out, and the oldest ones while the limits are exceeded. */
  expire(now: number): void {
    if (this.#open.size === 0) return;
    let held = 0;
    for (const { bytes } of this.#open.values()) held += bytes;
    for (const [key, { bytes, at }] of this.#open) {
      if (now - at < PART_TIMEOUT_MS && held <= MAX_OPEN_BYTES && this.#open.size <= MAX_OPEN_RPCS) return;
      this.#open.delete(key);
      held -= bytes;
    }
  }
}
