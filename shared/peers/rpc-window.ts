import type { SendQueue } from "../replica/ports.ts";
import { MAX_PIPELINED_RPCS } from "../replica/ports.ts";

/**
 * RPCs are pipelined only to peers with at least this round-trip time. A nearer peer gets one RPC at a time: the wait is
 * short, and the larger batches save CPU time.
 */
const FAR_ROUND_TRIP_MS = 4;
/** Pipelined RPCs are spaced evenly, this many per round trip. So a message waits at most an eighth of a round trip. */
const RPCS_PER_ROUND_TRIP = 8;
/**
 * No further RPC is pipelined while more payload than this is in flight. On a slow link, the new RPC would wait behind that
 * payload for seconds. The entries queue allows the largest value, or the entries after one would need a second round trip.
 */
export const MAX_BYTES_AHEAD: Readonly<Record<SendQueue, number>> = {
  control: 256 << 10,
  entries: 1280 << 10,
};
/**
 * The round-trip time is estimated from the fastest RPC in the current and the previous period of this length. The fastest
 * RPC measures the network best, because slower ones include waits for a disk or a CPU.
 */
const ROUND_TRIP_PERIOD_MS = 1000;

export interface RpcInFlight {
  readonly queue: SendQueue;
  readonly startedAt: number;
  readonly bytes: number;
}

interface QueueState {
  rpcs: number;
  bytes: number;
  /** When the newest RPC began. */
  sentAt: number;
  /** The newest RPC was sent on an ordered stream, so later RPCs cannot overtake it. */
  isOrdered: boolean;
  /** An RPC has failed since the newest one began. */
  hasFailed: boolean;
}

/** Tracks the RPCs in flight to one peer, and decides when each send queue may start another RPC. */
export class RpcWindow {
  readonly #queues: Record<SendQueue, QueueState> = { entries: idleQueue(), control: idleQueue() };
  #quickestMs = Number.POSITIVE_INFINITY;
  #quickestBeforeMs = Number.POSITIVE_INFINITY;
  #periodEndsAt = Number.NEGATIVE_INFINITY;

  get isEmpty(): boolean {
    return this.#queues.entries.rpcs === 0 && this.#queues.control.rpcs === 0;
  }

  hasRpcs(queue: SendQueue): boolean {
    return this.#queues[queue].rpcs > 0;
  }

  /** Returns the earliest time at which this send queue may start an RPC, or Infinity if an RPC must end first. */
  opensAt(queue: SendQueue): number {
    const { rpcs, bytes } = this.#queues[queue];
    if (rpcs === 0) return Number.NEGATIVE_INFINITY;
    const pacedUntil = this.pacedUntil(queue);
    const hasRoom = rpcs < MAX_PIPELINED_RPCS && bytes <= MAX_BYTES_AHEAD[queue];
    return hasRoom && Number.isFinite(pacedUntil) ? pacedUntil : Number.POSITIVE_INFINITY;
  }

  /**
   * The end of the pause between two pipelined RPCs. -Infinity: RPCs go one at a time. Infinity: the round trip is not
   * known, because no RPC has succeeded since the last failure.
   */
  pacedUntil(queue: SendQueue): number {
    const { sentAt, isOrdered } = this.#queues[queue];
    const roundTripMs = Math.min(this.#quickestMs, this.#quickestBeforeMs);
    if (roundTripMs === Number.POSITIVE_INFINITY) return roundTripMs;
    if (!isOrdered || roundTripMs < FAR_ROUND_TRIP_MS) return Number.NEGATIVE_INFINITY;
    return sentAt + roundTripMs / RPCS_PER_ROUND_TRIP;
  }

  /** Records the start of an RPC. For `isOrdered`, see `Transport.pipelines`. */
  begin({ queue, startedAt, bytes }: RpcInFlight, isOrdered: boolean): void {
    const state = this.#queues[queue];
    state.rpcs++;
    state.bytes += bytes;
    state.sentAt = startedAt;
    state.isOrdered = isOrdered;
    state.hasFailed = false;
  }

  /** Whether an RPC of this send queue has failed since the queue's newest RPC was sent. */
  hasFailed(queue: SendQueue): boolean {
    return this.#queues[queue].hasFailed;
  }

  end({ queue, startedAt, bytes }: RpcInFlight, succeeded: boolean, now: number): void {
    const state = this.#queues[queue];
    state.rpcs--;
    state.bytes -= bytes;
    if (!succeeded) {
      state.hasFailed = true;
      this.#quickestMs = Number.POSITIVE_INFINITY;
      this.#quickestBeforeMs = Number.POSITIVE_INFINITY;
      return;
    }
    if (now >= this.#periodEndsAt) {
      this.#quickestBeforeMs = this.#quickestMs;
      this.#quickestMs = Number.POSITIVE_INFINITY;
      this.#periodEndsAt = now + ROUND_TRIP_PERIOD_MS;
    }
    this.#quickestMs = Math.min(this.#quickestMs, now - startedAt);
  }
}

function idleQueue(): QueueState {
  return { rpcs: 0, bytes: 0, sentAt: Number.NEGATIVE_INFINITY, isOrdered: false, hasFailed: false };
}
