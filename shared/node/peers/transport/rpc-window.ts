import type { Lane } from "../../ports.ts";
import { MAX_PIPELINED_RPCS } from "../../ports.ts";

/** To a nearer peer calls go one at a time: the wait is short, and it fills the calls, which saves processor time. */
const FAR_ROUND_TRIP_MS = 4;
/** A lane spreads its calls over the round trip, so a message waits an eighth of it at most. */
const RPCS_PER_ROUND_TRIP = 8;
/** Behind more payload no call is pipelined. On a slow link it would wait for seconds. */
export const MAX_BYTES_AHEAD = 256 << 10;
/** The round trip is that of the quickest call in this period and the one before. Slower calls waited for a disk or a processor. */
const ROUND_TRIP_PERIOD_MS = 1000;

export interface RpcInFlight {
  readonly lane: Lane;
  readonly startedAt: number;
  readonly bytes: number;
}

interface LaneState {
  rpcs: number;
  bytes: number;
  /** When the newest call began. */
  sentAt: number;
  /** The newest call went on a stream that takes further ones, in order. */
  isOrdered: boolean;
  /** A call has failed since the newest one began. */
  hasFailed: boolean;
}

/** The calls in flight to one peer. Decides when a lane may begin another. */
export class RpcWindow {
  readonly #lanes: Record<Lane, LaneState> = { entries: idleLane(), control: idleLane() };
  #quickestMs = Number.POSITIVE_INFINITY;
  #quickestBeforeMs = Number.POSITIVE_INFINITY;
  #periodEndsAt = Number.NEGATIVE_INFINITY;

  get isEmpty(): boolean {
    return this.#lanes.entries.rpcs === 0 && this.#lanes.control.rpcs === 0;
  }

  hasRpcs(lane: Lane): boolean {
    return this.#lanes[lane].rpcs > 0;
  }

  /** From when on the lane may begin a call. Infinity: only after one has ended. */
  opensAt(lane: Lane): number {
    const { rpcs, bytes } = this.#lanes[lane];
    if (rpcs === 0) return Number.NEGATIVE_INFINITY;
    const pacedUntil = this.pacedUntil(lane);
    const hasRoom = rpcs < MAX_PIPELINED_RPCS && bytes <= MAX_BYTES_AHEAD;
    return hasRoom && Number.isFinite(pacedUntil) ? pacedUntil : Number.POSITIVE_INFINITY;
  }

  /**
   * The end of the pause between two pipelined calls. -Infinity: calls go one at a time. Infinity: the round trip is not
   * known, because no call has succeeded since the last failure.
   */
  pacedUntil(lane: Lane): number {
    const { sentAt, isOrdered } = this.#lanes[lane];
    const roundTripMs = Math.min(this.#quickestMs, this.#quickestBeforeMs);
    if (roundTripMs === Number.POSITIVE_INFINITY) return roundTripMs;
    if (!isOrdered || roundTripMs < FAR_ROUND_TRIP_MS) return Number.NEGATIVE_INFINITY;
    return sentAt + roundTripMs / RPCS_PER_ROUND_TRIP;
  }

  /** `isOrdered`: see `Transport.pipelines`. */
  begin({ lane, startedAt, bytes }: RpcInFlight, isOrdered: boolean): void {
    const state = this.#lanes[lane];
    state.rpcs++;
    state.bytes += bytes;
    state.sentAt = startedAt;
    state.isOrdered = isOrdered;
    state.hasFailed = false;
  }

  /** Whether the lane's calls in flight were all sent before its last failure. */
  hasFailed(lane: Lane): boolean {
    return this.#lanes[lane].hasFailed;
  }

  end({ lane, startedAt, bytes }: RpcInFlight, succeeded: boolean, now: number): void {
    const state = this.#lanes[lane];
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

function idleLane(): LaneState {
  return { rpcs: 0, bytes: 0, sentAt: Number.NEGATIVE_INFINITY, isOrdered: false, hasFailed: false };
}
