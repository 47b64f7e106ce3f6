import type { KnownPeers } from "../../membership/discovery/known-peers.ts";
import type { FailedRpc, RpcFailure } from "../../peers/rpc-failure.ts";
import type { NodeId } from "../../raft/types.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { Clock } from "../../replica/ports.ts";
import { sizeText } from "../../text/size-text.ts";

/**
 * Tracks which peers are unreachable, and why. A proxy may pass small heartbeats and block larger RPCs with entries or
 * commands. So a successful heartbeat does not clear a failure of those RPCs; only the success of such an RPC does.
 */

interface PeerHealthParts {
  readonly clock: Clock;
  readonly reporter: NodeReporter;
}

/** An outage is logged after this time, which is enough to restart a peer or to start a cluster's nodes one by one. */
const REPORTED_AFTER_MS = 5_000;
/**
 * An error response such as status 413 is logged after this time, sooner than other outages. It cannot come from a peer that
 * is merely restarting, so there is little reason to wait.
 */
const REFUSAL_REPORTED_AFTER_MS = 1_000;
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

interface Outage {
  readonly since: number;
  lastAt: number;
  problem: string;
  isAnswer: boolean;
  /** Only RPCs with entries or commands have failed. */
  isOfPayload: boolean;
  /** Another RPC has succeeded since the last failure. */
  isPassed: boolean;
  isReported: boolean;
}

export class PeerHealth {
  readonly #parts: PeerHealthParts;
  readonly #known: KnownPeers;
  /** The current outages, by peer address. */
  readonly #outages = new Map<string, Outage>();

  constructor(parts: PeerHealthParts, known: KnownPeers) {
    this.#parts = parts;
    this.#known = known;
  }

  /** Records a successful RPC to the node at `address`. */
  recordSuccess(address: string, hasPayload: boolean): void {
    const outage = this.#outages.get(address);
    if (outage === undefined) return;
    outage.isPassed = true;
    if (outage.isOfPayload && !hasPayload && this.#outageAt(address) !== undefined) return;
    this.#outages.delete(address);
    if (!outage.isReported) return;
    const peer = this.#peerAt(address);
    if (peer !== undefined) this.#parts.reporter.report({ type: "peer-reached", peer, address });
  }

  recordFailure(address: string, { problem, isRefusal, isAnswer }: RpcFailure, rpc: FailedRpc): void {
    const now = this.#parts.clock.now();
    const outage = this.#outageAt(address) ?? {
      since: now,
      lastAt: now,
      problem,
      isAnswer,
      isOfPayload: true,
      isPassed: false,
      isReported: false,
    };
    this.#outages.set(address, outage);
    outage.lastAt = now;
    outage.isPassed = false;
    outage.isAnswer = isAnswer;
    outage.isOfPayload &&= rpc.hasPayload;
    const hasSize = isRefusal || outage.isOfPayload;
    outage.problem = hasSize ? `${problem} (a call of ${sizeText(rpc.bytes())})` : problem;
    if (outage.isReported) return;
    if (now - outage.since < (isRefusal ? REFUSAL_REPORTED_AFTER_MS : REPORTED_AFTER_MS)) return;
    const peer = this.#peerAt(address);
    if (peer === undefined) return;
    outage.isReported = true;
    this.#parts.reporter.report({ type: "peer-unreached", peer, address, problem: outage.problem });
  }

  /** Returns the id of the peer at `address`: null if the peer is not identified yet, undefined if no peer has that address. */
  #peerAt(address: string): NodeId | null | undefined {
    return this.#known.peers().find((peer) => peer.address === address)?.id;
  }

  #outageAt(address: string, withinMs = FORGOTTEN_AFTER_MS): Outage | undefined {
    const outage = this.#outages.get(address);
    return outage !== undefined && this.#parts.clock.now() - outage.lastAt <= withinMs ? outage : undefined;
  }

  /** Returns why RPCs to `address` currently fail, or null if they succeed or none was sent recently. */
  problemAt(address: string): string | null {
    return this.#outageAt(address)?.problem ?? null;
  }

  /** Whether the last RPC to `address` succeeded. Also true if none was sent recently. */
  answersAt(address: string): boolean {
    return this.#outageAt(address)?.isPassed ?? true;
  }

  /** Like `problemAt`, but returns only persistent failures that cannot be explained by the peer being down. */
  refusalAt(address: string): string | null {
    const outage = this.#outageAt(address, REFUSAL_SHOWN_MS);
    return outage?.isReported && (outage.isAnswer || outage.isOfPayload) ? outage.problem : null;
  }
}
