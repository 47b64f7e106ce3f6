import type { KnownPeers } from "../../membership/discovery/known-peers.ts";
import { isGatewayStatus } from "../../protocol/gateway-status.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Uses } from "../../replica/node-context.ts";
import type { TransportReply } from "../../replica/ports.ts";
import { TransportError } from "../../replica/ports.ts";
import { sizeText } from "../../text/size-text.ts";
import { fieldsOf, parseJson } from "../../util/json.ts";

/**
 * Tracks which peers are unreachable, and why. A proxy may pass small heartbeats and block larger RPCs with entries or
 * commands. So a successful heartbeat does not clear a failure of those RPCs; only the success of such an RPC does.
 */

type PeerHealthContext = Uses<"clock" | "reporter">;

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

export interface RpcFailure {
  /** The problem, worded to follow the address in a sentence, such as "refuses connections". */
  readonly problem: string;
  /** The RPC got an error response other than those that indicate a stopped node (`isGatewayStatus`). */
  readonly isRefusal: boolean;
  readonly isAnswer: boolean;
}

export interface FailedRpc {
  /** The RPC carried entries or commands. */
  readonly hasPayload: boolean;
  /** Returns the size of the RPC's request. */
  readonly bytes: () => number;
}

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
  readonly #context: PeerHealthContext;
  readonly #known: KnownPeers;
  /** The current outages, by peer address. */
  readonly #outages = new Map<string, Outage>();

  constructor(context: PeerHealthContext, known: KnownPeers) {
    this.#context = context;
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
    if (peer !== undefined) this.#context.reporter.report({ type: "peer-reached", peer, address });
  }

  recordFailure(address: string, { problem, isRefusal, isAnswer }: RpcFailure, rpc: FailedRpc): void {
    const now = this.#context.clock.now();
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
    this.#context.reporter.report({ type: "peer-unreached", peer, address, problem: outage.problem });
  }

  /** Returns the id of the peer at `address`: null if the peer is not identified yet, undefined if no peer has that address. */
  #peerAt(address: string): NodeId | null | undefined {
    return this.#known.peers().find((peer) => peer.address === address)?.id;
  }

  #outageAt(address: string, withinMs = FORGOTTEN_AFTER_MS): Outage | undefined {
    const outage = this.#outages.get(address);
    return outage !== undefined && this.#context.clock.now() - outage.lastAt <= withinMs ? outage : undefined;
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

/** Returns the error code in a node's reply, or null if the reply has none, as when it comes from a proxy. */
export function errorCodeOf({ body }: TransportReply): string | null {
  const { code } = fieldsOf(typeof body === "string" ? parseJson(body) : undefined);
  return typeof code === "string" && /^[a-z-]{1,40}$/.test(code) ? code : null;
}

/** Describes the failure of an RPC whose reply is an error or is unreadable. */
export function failureOfReply(reply: TransportReply): RpcFailure {
  const { status } = reply;
  const problem = `answers with status ${status}`;
  // These statuses mean that the node is down. They come from a proxy, or from a node that is not running.
  if (isGatewayStatus(status)) return { problem, isRefusal: false, isAnswer: true };
  const code = errorCodeOf(reply);
  const detail = status === 200 ? ", but not as a node" : code === null ? "" : `, ${code}`;
  return { problem: problem + detail, isRefusal: true, isAnswer: true };
}

/** Describes the failure of an RPC that got no reply. */
export function failureOfError(error: unknown): RpcFailure {
  return { problem: problemOf(error), isRefusal: false, isAnswer: false };
}

function problemOf(error: unknown): string {
  const { failure, cause } = error instanceof TransportError ? error : { failure: "broken", cause: error };
  const { code } = (cause ?? {}) as { readonly code?: unknown };
  if (failure === "unresolved") return "has a name that cannot be resolved";
  if (failure === "refused") return "refuses connections";
  if (failure === "timeout" || code === "ETIMEDOUT") return "does not answer";
  if (typeof code !== "string" || code === "ECONNRESET" || code === "EPIPE") return "breaks off connections";
  return `cannot be called (${code})`;
}
