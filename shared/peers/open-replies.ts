import type { NodeId } from "../raft/types.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { Clock } from "../replica/ports.ts";
import type { PeerLink, ReplySlot } from "./peer-link.ts";
import { queueOf } from "./peer-link.ts";

/**
 * Replies to peers' RPCs. Each is held until the loop has processed the RPC's messages, and until the writes that its
 * responses depend on are durable.
 */
export class OpenReplies {
  readonly #links: ReadonlyMap<NodeId, PeerLink>;
  readonly #clock: Clock;
  readonly #holdMs: number;
  /** The replies to RPCs whose messages the loop has not processed yet. */
  #fresh: { readonly link: PeerLink; readonly slot: ReplySlot; readonly peer: NodeId }[] = [];

  /** `holdMs` is the longest time that a reply waits for a disk write. */
  constructor(links: ReadonlyMap<NodeId, PeerLink>, clock: Clock, holdMs: number) {
    this.#links = links;
    this.#clock = clock;
    this.#holdMs = holdMs;
  }

  /** Opens the reply to an RPC from `peer`. `send` is called once, with the responses to `messages`. */
  open(peer: NodeId, link: PeerLink, messages: readonly NodeMessage[], send: ReplySlot["send"]): void {
    const slot: ReplySlot = {
      queue: messages.some((one) => queueOf(one) === "entries") ? "entries" : "control",
      messages: [],
      waitsFor: 0,
      deadline: this.#clock.now() + this.#holdMs,
      send,
    };
    link.open(slot);
    this.#fresh.push({ link, slot, peer });
  }

  /**
   * Called when the loop has processed all delivered messages. Sends the replies, except those with a response that waits
   * for the write `writeNumber`.
   */
  endTurn(waiting: readonly NodeMessage[], writeNumber: number): void {
    const fresh = this.#fresh;
    if (fresh.length === 0) return;
    this.#fresh = [];
    for (const { link, slot, peer } of fresh) {
      if (waiting.length === 0) {
        link.close(slot);
        continue;
      }
      const belongsInSlot = (message: NodeMessage) => {
        if (message.to !== peer) return false;
        if (message.type !== "AppendEntriesResponse") return slot.queue === "control";
        // An acknowledgement goes into the reply to the RPC with entries, if this turn has one.
        return (
          slot.queue === "entries" || !fresh.some((one) => one.peer === peer && one.slot.queue === "entries")
        );
      };
      if (waiting.some(belongsInSlot)) slot.waitsFor = writeNumber;
      else link.close(slot);
    }
  }

  /** Sends the replies that waited for a write up to `written`, and those that have waited long enough. */
  settle(written: number, now: number): void {
    for (const link of this.#links.values()) {
      if (link.slots.length === 0) continue;
      for (const slot of [...link.slots]) {
        if (slot.waitsFor <= written || slot.deadline <= now) link.close(slot);
      }
    }
  }

  /** The earliest deadline of a pending reply. */
  get nextAt(): number {
    let nextAt = Number.POSITIVE_INFINITY;
    for (const link of this.#links.values()) {
      for (const slot of link.slots) nextAt = Math.min(nextAt, slot.deadline);
    }
    return nextAt;
  }

  /** Sends all pending replies with the messages that they have so far. */
  close(): void {
    for (const link of this.#links.values()) for (const slot of [...link.slots]) link.close(slot);
    this.#fresh = [];
  }
}
