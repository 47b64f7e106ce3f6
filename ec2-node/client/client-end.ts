import type { Socket } from "node:net";
import type { Deadline } from "../../shared/client/deadline.ts";
import type {
  ClientRequest,
  Exchanged,
  ReplyHead,
  SharedChannel,
} from "../../shared/client/transport/exchange.ts";
import { joinBytes } from "../../shared/util/join-bytes.ts";
import { BEAT, BEAT_MS, CANCEL, Channel, HEALTHY, LAST, MORE, RETIRE } from "../channel.ts";
import { MAX_SHORT_LENGTH } from "../channel-outbox.ts";
import { MAX_IDLE_MS } from "./http-transport.ts";
import type { NameAddresses } from "./name-addresses.ts";

/** Silence is counted in ticks, because a process whose event loop was blocked has not listened meanwhile. */
export const TICK_MS = 250;
/** Almost two beats. */
const SILENT_TICKS = 6;
const BEAT_TICKS = Math.ceil(BEAT_MS / TICK_MS);
const MAX_ID = 2 ** 32 - 1;
const STATUS = /^[2-5]\d\d(?:\n|$)/;

export interface ChannelCall {
  readonly request: ClientRequest;
  /** The request's head, as it is sent. */
  readonly text: string;
  readonly timeout: Deadline;
  readonly onProgress: (head: ReplyHead) => void;
  readonly resolve: (exchanged: Exchanged | undefined | Promise<Exchanged | undefined>) => void;
  /** The call's number on the wire; 0 until its head has left. */
  id: number;
  head: ReplyHead | null;
  readonly parts: Uint8Array[];
}

/** The client's end of a channel (channel.ts). It keeps the process alive only while calls are open. */
export class ClientEnd implements SharedChannel {
  heardAt = performance.now();
  healthyAt = Number.NEGATIVE_INFINITY;
  transferredAt = Number.NEGATIVE_INFINITY;
  isUnhealthy = false;
  readonly #channel: Channel;
  readonly #addresses: NameAddresses;
  /** The open calls, by their keys, which count them in the order of `add`. */
  readonly #calls = new Map<number, ChannelCall>();
  /** The keys of the open calls that have left, by their numbers. */
  readonly #keys = new Map<number, number>();
  /** A retired channel takes no new calls, and closes when its last call has ended. */
  #isRetired = false;
  #cause = new Error("the connection closed");
  #lastKey = 0;
  #lastId = 0;
  /** The channel's counts when this end last looked. */
  #readBytes = 0;
  #transfers = 0;
  #ticks = 0;
  #usedAtTick = 0;
  #heardAtTick = 0;
  /** When a new connection got through while this one was silent. */
  #overtakenAtTick = Number.POSITIVE_INFINITY;
  /** The bytes that the node had read and that this end had sent, at the last beat. */
  #beat = { read: 0, sent: 0, tick: 0 };
  /** True while beats arrive, but requests do not reach the node. */
  #isOneWay = false;

  constructor(socket: Socket, early: Buffer, addresses: NameAddresses) {
    this.#addresses = addresses;
    this.#channel = new Channel(
      socket,
      early,
      (id, kind, head, body) => this.#read(id, kind, head, body),
      (key) => this.#assignNumber(key),
    );
    socket.unref().on("data", () => this.#recordHeard());
    socket.on("error", (error) => (this.#cause = error));
    socket.on("close", () => {
      for (const [key, { id }] of this.#calls)
        this.#end(key, { type: id === 0 ? "unsent" : "lost", cause: this.#cause });
    });
  }

  get hasAlternatives(): boolean {
    return this.#addresses.hasSeveral;
  }

  get isClosed(): boolean {
    return this.#channel.socket.destroyed;
  }

  /** True if the node or the connection hangs. */
  get isSilent(): boolean {
    return this.#ticks - this.#heardAtTick >= SILENT_TICKS;
  }

  /** True until a new connection shows which of the two it is. */
  get isInDoubt(): boolean {
    return this.isSilent && this.#overtakenAtTick > this.#ticks;
  }

  get isUsable(): boolean {
    return !this.#isRetired && !this.isSilent && !this.isClosed;
  }

  add(call: ChannelCall): void {
    const key = ++this.#lastKey;
    const { body, urgency, onConnecting, onChannel } = call.request;
    this.#isRetired ||= key === MAX_ID;
    if (this.#calls.set(key, call).size === 1) this.#channel.socket.ref();
    onConnecting?.(false);
    onChannel?.(this);
    const isLong = body !== undefined && body.length > MAX_SHORT_LENGTH;
    const head = isLong ? `${call.text}\ncontent-length: ${Buffer.byteLength(body)}` : call.text;
    this.#channel.send(key, LAST, head, body, urgency);
    call.timeout.onEnd(() => {
      if (!this.#calls.has(key)) return;
      if (call.id !== 0) this.#channel.signal(call.id, CANCEL);
      this.#end(key, call.id === 0 ? { type: "over", isUnsent: true } : undefined);
    });
  }

  #assignNumber(key: number): number {
    const id = ++this.#lastId;
    this.#calls.get(key)!.id = id;
    this.#keys.set(id, key);
    return id;
  }

  retire(): void {
    this.#isRetired = true;
    this.#settle();
  }

  /** Must be called every `TICK_MS`. */
  tick(): void {
    this.#ticks++;
    if (this.#calls.size > 0) this.#usedAtTick = this.#ticks;
    const isIdle = (this.#ticks - this.#usedAtTick) * TICK_MS >= MAX_IDLE_MS;
    // A node that has just thawed gets one whole tick to answer here too.
    const isHung = this.isSilent && (this.#calls.size === 0 || this.#ticks > this.#overtakenAtTick + 1);
    if (isHung || isIdle) this.#channel.socket.destroy(new Error("the connection stopped responding"));
    else if (this.#addresses.isOutdated(this.#channel.socket.remoteAddress)) this.retire();
  }

  /** Records that an attempt to open another connection has had a result. If this one stays silent, the node is not the cause. */
  recordOvertaken(): void {
    if (this.isSilent) this.#overtakenAtTick = Math.min(this.#overtakenAtTick, this.#ticks);
  }

  #recordHeard(): void {
    const { readBytes, transfers } = this.#channel;
    // After a garbled length, bytes go on arriving, but complete no frame.
    if (readBytes === this.#readBytes) return;
    this.#readBytes = readBytes;
    if (this.#isOneWay) return;
    this.heardAt = performance.now();
    if (transfers > this.#transfers) this.transferredAt = this.heardAt;
    this.#transfers = transfers;
    this.#heardAtTick = this.#ticks;
    this.#overtakenAtTick = Number.POSITIVE_INFINITY;
  }

  #read(id: number, kind: number, head: string, body: Buffer): void {
    const key = this.#keys.get(id) ?? 0;
    if (kind === BEAT) this.#readBeat(id, head === HEALTHY);
    else if (kind === RETIRE) this.retire();
    else if (kind === CANCEL) this.#end(key, { type: "lost", cause: new Error("the response was cut off") });
    else if (kind > MORE || id > this.#lastId) this.#refuse();
    else this.#readPart(key, kind, head, body);
  }

  #readBeat(read: number, isHealthy: boolean): void {
    const last = this.#beat;
    const isStuck = read === last.read && read !== last.sent;
    // Beats that arrive in a bunch have left the node no time to read.
    if (isStuck && this.#ticks - last.tick < BEAT_TICKS / 2) return;
    if (isStuck && !this.#isOneWay) this.#heardAtTick = Math.min(this.#heardAtTick, this.#ticks - BEAT_TICKS);
    this.#isOneWay = isStuck;
    this.#beat = { read, sent: this.#channel.sentBytes >>> 0, tick: this.#ticks };
    this.isUnhealthy = !isHealthy;
    if (isHealthy && !isStuck) this.healthyAt = performance.now();
  }

  #readPart(key: number, kind: number, text: string, body: Buffer): void {
    const call = this.#calls.get(key);
    if (call === undefined) return;
    if (call.head === null ? !STATUS.test(text) : text !== "") {
      this.#refuse();
      return;
    }
    call.head ??= { status: Number.parseInt(text, 10), headers: new HeadFields(text) };
    const { head, parts } = call;
    if (body.length > 0 && !call.request.onPart?.(body, head)) parts.push(body);
    call.onProgress(head);
    if (kind === MORE) return;
    // A load balancer routes only new connections, so the client would otherwise stay at a node that cannot serve.
    this.#isRetired ||= head.status === 503;
    const whole = parts.length === 1 ? (parts[0] as Uint8Array<ArrayBuffer>) : joinBytes(parts);
    this.#end(key, { type: "reply", reply: { status: head.status, headers: head.headers, body: whole } });
  }

  #refuse(): void {
    this.#channel.socket.destroy(new Error("the node sent a malformed frame"));
  }

  #end(key: number, exchanged: Exchanged | undefined): void {
    const call = this.#calls.get(key);
    if (call === undefined) return;
    this.#calls.delete(key);
    this.#keys.delete(call.id);
    if (this.#channel.isBacklogged) this.#channel.drop(key);
    this.#usedAtTick = this.#ticks;
    call.resolve(exchanged);
    this.#settle();
  }

  #settle(): void {
    if (this.#calls.size > 0) return;
    if (this.#isRetired) this.#channel.socket.destroy();
    else this.#channel.socket.unref();
  }
}

/** Reads the header lines of a head on demand. */
class HeadFields {
  readonly #head: string;

  constructor(head: string) {
    this.#head = head;
  }

  get(name: string): string | null {
    const at = this.#head.indexOf(`\n${name}: `);
    if (at < 0) return null;
    const end = this.#head.indexOf("\n", at + 1);
    return this.#head.slice(at + name.length + 3, end < 0 ? undefined : end);
  }
}
