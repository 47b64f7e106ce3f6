/** A longer body travels in pieces, so that it cannot delay other messages. */
export const MAX_SHORT_LENGTH = 2 << 10;
/** The largest piece. A body that needs several counts as large. */
export const MAX_PIECE_BYTES = 60 << 10;

/** A part of a message that waits for the send window. */
export interface WaitingPart {
  readonly kind: number;
  /** Empty once it has left. */
  head: string;
  /** What has not left yet. */
  body: string | Uint8Array;
  /** True once a piece has left. */
  hasBegun: boolean;
  readonly isUrgent: boolean;
  /** True for a chunk of a streamed response, which keeps its call's place among the large bodies. */
  readonly isChunk: boolean;
  onSent: (() => void) | undefined;
}

/** A call that has parts to send. It waits in the lane of its first part, so its parts keep their order. */
export interface WaitingCall {
  readonly key: number;
  /** The call's number on the wire. */
  id: number;
  readonly parts: WaitingPart[];
  lane: Lane | null;
  previous: WaitingCall | null;
  next: WaitingCall | null;
}

/** A queue from which a canceled call can leave at any place. */
class Lane {
  first: WaitingCall | null = null;
  last: WaitingCall | null = null;

  insert(call: WaitingCall, after: WaitingCall | null): void {
    call.lane = this;
    this.#join(call, after === null ? this.first : after.next);
    this.#join(after, call);
  }

  remove(call: WaitingCall): void {
    this.#join(call.previous, call.next);
  }

  #join(previous: WaitingCall | null, next: WaitingCall | null): void {
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
  }
}

/**
 * Decides what a channel sends next. Urgent messages go first. Short messages take turns with the pieces of long bodies,
 * among which medium and large ones take turns. Each of the four lanes keeps its order.
 */
export class ChannelOutbox {
  readonly calls = new Map<number, WaitingCall>();
  readonly #urgent = new Lane();
  readonly #short = new Lane();
  readonly #medium = new Lane();
  readonly #large = new Lane();
  /** The bytes of short messages since the last piece. */
  #shortBytes = 0;
  #wasMedium = false;

  get hasShort(): boolean {
    return this.#urgent.first !== null || this.#short.first !== null;
  }

  add(key: number, part: WaitingPart): void {
    const call = this.calls.getOrInsert(key, {
      key,
      id: key,
      parts: [],
      lane: null,
      previous: null,
      next: null,
    });
    if (call.parts.push(part) === 1) this.#enqueue(call);
  }

  drop(key: number): void {
    const call = this.calls.get(key);
    call?.lane?.remove(call);
    this.calls.delete(key);
  }

  /** Returns the call whose turn it is. A turn of the short messages is as long as a piece. */
  next(pieceBytes: number): WaitingCall | null {
    const [medium, large, short] = [this.#medium.first, this.#large.first, this.#short.first];
    const long = this.#wasMedium ? (large ?? medium) : (medium ?? large);
    return this.#urgent.first ?? (this.#shortBytes < pieceBytes ? (short ?? long) : (long ?? short));
  }

  /** Records that `bytes` of the call's first part have left. */
  recordSent(call: WaitingCall, bytes: number, isComplete: boolean): void {
    const { lane, parts } = call;
    if (lane === this.#short) this.#shortBytes += bytes;
    else if (lane !== this.#urgent) {
      this.#shortBytes = 0;
      this.#wasMedium = lane === this.#medium;
    }
    if (!isComplete) return;
    parts.shift();
    if (parts.length === 0) this.drop(call.key);
    else if (this.#laneOf(parts[0]!) !== lane) {
      lane!.remove(call);
      this.#enqueue(call);
    }
  }

  #enqueue(call: WaitingCall): void {
    const part = call.parts[0]!;
    const lane = this.#laneOf(part);
    let after = lane.last;
    if (part.isChunk && lane === this.#large)
      while (after !== null && after.id > call.id) after = after.previous;
    lane.insert(call, after);
  }

  #laneOf({ body: { length }, isUrgent, isChunk }: WaitingPart): Lane {
    if (isUrgent && length <= MAX_PIECE_BYTES) return this.#urgent;
    if (length <= MAX_SHORT_LENGTH) return this.#short;
    return length > MAX_PIECE_BYTES || isChunk ? this.#large : this.#medium;
  }
}
