import type { FailedRpc, RpcFailure } from "../../peers/rpc-failure.ts";
import { sizeText } from "../../text/size-text.ts";
import type { Streak } from "./link.ts";
import { hasLasted } from "./link.ts";

/** An outage is logged after this time, which is enough to restart a peer or to start a cluster's nodes one by one. */
const LOGGED_AFTER_MS = 5_000;
/**
 * An error response such as status 413 is logged after this time, sooner than other outages. It cannot come from a peer that
 * is merely restarting, so there is little reason to wait.
 */
const REFUSAL_LOGGED_AFTER_MS = 1_000;
/**
 * Failures further apart than this count as separate outages. A follower rarely contacts other followers, so the peer may
 * have been up in between.
 */
const FORGOTTEN_AFTER_MS = 30_000;
/**
 * An error response to an RPC is reported for this long after it last occurred. A timeout is needed because the RPC may
 * never be retried, and then no success would clear the report.
 */
const REFUSAL_SHOWN_MS = 10_000;

/** Failed RPCs to one address. The `RpcFailure` is the last one. */
interface Outage extends Streak, RpcFailure {
  /** Only RPCs with entries or commands have failed. */
  readonly isOfPayload: boolean;
  /** Another RPC has succeeded since the last failure. */
  isPassed: boolean;
  isLogged: boolean;
}

/** The current outages. They are kept by address, because a peer may be unidentified, or be tried at several addresses. */
export class Outages extends Map<string, Outage> {
  /**
   * Returns the outage that this success ends, if any. A proxy may pass small heartbeats and block larger RPCs with entries or
   * commands. So only the success of such an RPC ends an outage of those RPCs.
   */
  recordSuccess(address: string, hasPayload: boolean, now: number): Outage | undefined {
    const outage = this.get(address);
    if (outage === undefined) return undefined;
    outage.isPassed = true;
    if (outage.isOfPayload && !hasPayload && this.#current(address, now) !== undefined) return undefined;
    this.delete(address);
    return outage;
  }

  recordFailure(address: string, failure: RpcFailure, rpc: FailedRpc, now: number): Outage {
    const before = this.#current(address, now) ?? { since: now, isOfPayload: true, isLogged: false };
    const isOfPayload = before.isOfPayload && rpc.hasPayload;
    const size = failure.isRefusal || isOfPayload ? ` (a call of ${sizeText(rpc.bytes())})` : "";
    const problem = failure.problem + size;
    const outage = { ...before, ...failure, problem, lastAt: now, isOfPayload, isPassed: false };
    this.set(address, outage);
    return outage;
  }

  /** Returns why RPCs to `address` currently fail, or null if they succeed or none was sent recently. */
  problemAt(address: string, now: number): string | null {
    return this.#current(address, now)?.problem ?? null;
  }

  /** Whether the last RPC to `address` succeeded. Also true if none was sent recently. */
  answersAt(address: string, now: number): boolean {
    return this.#current(address, now)?.isPassed ?? true;
  }

  /** Like `problemAt`, but returns only persistent failures that cannot be explained by the peer being down. */
  refusalAt(address: string, now: number): string | null {
    const outage = this.#current(address, now, REFUSAL_SHOWN_MS);
    return outage?.isLogged && (outage.isAnswer || outage.isOfPayload) ? outage.problem : null;
  }

  #current(address: string, now: number, withinMs = FORGOTTEN_AFTER_MS): Outage | undefined {
    const outage = this.get(address);
    return outage !== undefined && now - outage.lastAt <= withinMs ? outage : undefined;
  }
}

export function needsLogLine(outage: Outage): boolean {
  return !outage.isLogged && hasLasted(outage, outage.isRefusal ? REFUSAL_LOGGED_AFTER_MS : LOGGED_AFTER_MS);
}
