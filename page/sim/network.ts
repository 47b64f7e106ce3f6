import type { Message } from "../../shared/raft/types.ts";

export interface Packet {
  /**
   * The message's sequence number, from 1. A shareable URL uses this number to say which message the user has dropped,
   * delayed or repeated.
   */
  readonly number: number;
  readonly message: Message;
  /** Whether this is the response to a message with entries. */
  readonly isReceipt: boolean;
  /**
   * The starting point of the message's animation: at the time `fromMs`, it had travelled the fraction `fromPart` of its
   * path. A delay updates both fields, so that the drawn message slows down instead of jumping back.
   */
  fromMs: number;
  fromPart: number;
  arrivesMs: number;
  /** The message is still drawn on its way, but does not arrive. */
  isLost: boolean;
}

const MIN_LATENCY_MS = 35;
const JITTER_MS = 10;
export const DELAY_MS = 300;
const REPEAT_AFTER_MS = 30;

/** The simulated network, which holds the messages in flight. */
export class SimNetwork {
  packets: Packet[] = [];
  readonly #random: () => number;
  #sent = 0;

  constructor(random: () => number) {
    this.#random = random;
  }

  send(message: Message, now: number, { isLost, isReceipt }: Pick<Packet, "isLost" | "isReceipt">): Packet {
    const arrivesMs = now + MIN_LATENCY_MS + Math.floor(JITTER_MS * this.#random());
    const packet = { number: ++this.#sent, message, isReceipt, fromMs: now, fromPart: 0, arrivesMs, isLost };
    this.packets.push(packet);
    return packet;
  }

  /** Removes the messages that arrive now, and returns those that are not lost. */
  takeArrivals(now: number): Message[] {
    const arrived = this.packets.filter(({ arrivesMs }) => arrivesMs <= now);
    this.packets = this.packets.filter(({ arrivesMs }) => arrivesMs > now);
    return arrived.filter(({ isLost }) => !isLost).map(({ message }) => message);
  }

  lose(isHit: (message: Message) => boolean): void {
    for (const packet of this.packets) packet.isLost ||= isHit(packet.message);
  }

  drop(packet: Packet): void {
    this.packets = this.packets.filter((one) => one !== packet);
  }

  delay(packet: Packet, now: number, byMs = DELAY_MS): void {
    Object.assign(packet, { fromPart: partOf(packet, now), fromMs: now, arrivesMs: packet.arrivesMs + byMs });
  }

  repeat(packet: Packet, now: number): void {
    const copy = this.send(packet.message, now, packet);
    copy.arrivesMs = Math.max(copy.arrivesMs, packet.arrivesMs + REPEAT_AFTER_MS);
  }
}

/** Returns the fraction of its path that a message has travelled, from 0 to 1. */
export function partOf({ fromMs, fromPart, arrivesMs }: Packet, now: number): number {
  return fromPart + (1 - fromPart) * Math.min(1, (now - fromMs) / (arrivesMs - fromMs));
}
