import type { NodeId } from "../../../raft/types.ts";
import { sizeText } from "../../../text/size-text.ts";
import { fieldsOf, parseJson } from "../../../util/json.ts";
import type { Uses } from "../../context/node-context.ts";
import type { TransportReply } from "../../ports.ts";
import { TransportError } from "../../ports.ts";
import type { KnownPeers } from "../discovery/known-peers.ts";

/**
 * Tracks which peers are unreachable, and why. An intermediary may pass heartbeats and block calls with entries or
 * commands. So a failure of such calls ends only when one of them succeeds.
 */

type PeerHealthContext = Uses<"clock" | "reporter">;

/** Long enough for a peer to be restarted, and for the nodes of a cluster to be started one after the other. */
const REPORTED_AFTER_MS = 5_000;
/** The same for an answer that a restart does not explain. */
const REFUSAL_REPORTED_AFTER_MS = 1_000;
/** Failures further apart than this are not one persistent failure: a node rarely calls peers that it does not lead. */
const FORGOTTEN_AFTER_MS = 30_000;
/** A refusal that is not repeated within this time is no longer shown: the call that met it was given up. */
const REFUSAL_SHOWN_MS = 10_000;

export interface RpcFailure {
  /** To follow the address in a sentence: "refuses connections". */
  readonly problem: string;
  /** There was a response, and it is not the usual one for a node that is down. */
  readonly isRefusal: boolean;
  readonly isAnswer: boolean;
}

export interface FailedRpc {
  /** It had entries or commands. */
  readonly hasPayload: boolean;
  /** Of its request. */
  readonly bytes: () => number;
}

interface Outage {
  readonly since: number;
  lastAt: number;
  problem: string;
  isAnswer: boolean;
  /** Only calls with entries or commands have failed. */
  isOfPayload: boolean;
  /** Another call has succeeded since the last failure. */
  isPassed: boolean;
  isReported: boolean;
}

export class PeerHealth {
  readonly #context: PeerHealthContext;
  readonly #known: KnownPeers;
  /** By address. */
  readonly #outages = new Map<string, Outage>();

  constructor(context: PeerHealthContext, known: KnownPeers) {
    this.#context = context;
    this.#known = known;
  }

  /** A call has reached the node at `address`, and its reply has come back. */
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

  /** The id of the peer that is called at `address`, null while it is not known; undefined: no peer is. */
  #peerAt(address: string): NodeId | null | undefined {
    return this.#known.peers().find((peer) => peer.address === address)?.id;
  }

  #outageAt(address: string, withinMs = FORGOTTEN_AFTER_MS): Outage | undefined {
    const outage = this.#outages.get(address);
    return outage !== undefined && this.#context.clock.now() - outage.lastAt <= withinMs ? outage : undefined;
  }

  /** Why calls to `address` fail at present; null when they do not, or none is made. */
  problemAt(address: string): string | null {
    return this.#outageAt(address)?.problem ?? null;
  }

  /** Whether the last call to `address` succeeded, or none is made. */
  answersAt(address: string): boolean {
    return this.#outageAt(address)?.isPassed ?? true;
  }

  /** As `problemAt`, but only for a persistent failure that a stopped peer does not explain. */
  refusalAt(address: string): string | null {
    const outage = this.#outageAt(address, REFUSAL_SHOWN_MS);
    return outage?.isReported && (outage.isAnswer || outage.isOfPayload) ? outage.problem : null;
  }
}

/** The code of a node's error; null for the reply of something else. */
export function errorCodeOf({ body }: TransportReply): string | null {
  const { code } = fieldsOf(typeof body === "string" ? parseJson(body) : undefined);
  return typeof code === "string" && /^[a-z-]{1,40}$/.test(code) ? code : null;
}

/** For a reply that is no exchange. */
export function failureOfReply(reply: TransportReply): RpcFailure {
  const { status } = reply;
  const problem = `answers with status ${status}`;
  // A proxy's answer for a node that is gone, or that of a node that does not run.
  if (status >= 502 && status <= 504) return { problem, isRefusal: false, isAnswer: true };
  const code = errorCodeOf(reply);
  const detail = status === 200 ? ", but not as a node" : code === null ? "" : `, ${code}`;
  return { problem: problem + detail, isRefusal: true, isAnswer: true };
}

/** For a call that ended without a reply. */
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
