import type { NodeId } from "../../raft/types.ts";
import type { NodeContext } from "../node-context.ts";
import { TransportError } from "../ports.ts";
import type { PeerDirectory } from "./peer-directory.ts";

/** Which peers cannot be called, and why. */

/** Long enough for a peer to be restarted, and for the nodes of a cluster to be started one after the other. */
const REPORTED_AFTER_MS = 5_000;
/**
 * Calls that fail further apart than this are not one lasting failure: a node hardly calls the peers that it does not
 * lead.
 */
const FORGOTTEN_AFTER_MS = 30_000;

interface Trouble {
  readonly since: number;
  lastAt: number;
  /** To follow the address in a sentence: "refuses connections". */
  problem: string;
  isReported: boolean;
}

export class PeerReach {
  readonly #context: NodeContext;
  readonly #directory: PeerDirectory;
  /** By address. */
  readonly #troubles = new Map<string, Trouble>();

  constructor(context: NodeContext, directory: PeerDirectory) {
    this.#context = context;
    this.#directory = directory;
  }

  /** A call to `address` ended with a reply. */
  recordReply(address: string, status: number): void {
    // A proxy's answer for a node that is gone, or that of a node that does not run.
    if (status >= 502 && status <= 504) {
      this.#failed(address, `answers with status ${status}`);
      return;
    }
    const trouble = this.#troubles.get(address);
    if (trouble === undefined) return;
    this.#troubles.delete(address);
    if (!trouble.isReported) return;
    const peer = this.#peerAt(address);
    if (peer !== undefined) this.#context.reporter.report({ type: "peer-reached", peer, address });
  }

  /** A call to `address` ended without a reply. */
  recordFailure(address: string, error: unknown): void {
    this.#failed(address, problemOf(error));
  }

  #failed(address: string, problem: string): void {
    const now = this.#context.clock.now();
    let trouble = this.#troubles.get(address);
    if (trouble === undefined || now - trouble.lastAt > FORGOTTEN_AFTER_MS) {
      trouble = { since: now, lastAt: now, problem, isReported: false };
      this.#troubles.set(address, trouble);
    }
    trouble.lastAt = now;
    trouble.problem = problem;
    if (trouble.isReported || now - trouble.since < REPORTED_AFTER_MS) return;
    const peer = this.#peerAt(address);
    if (peer === undefined) return;
    trouble.isReported = true;
    this.#context.reporter.report({ type: "peer-unreached", peer, address, problem });
  }

  /** The id of the peer that is called at `address`, null while it is not known; undefined: no peer is. */
  #peerAt(address: string): NodeId | null | undefined {
    return this.#directory.peers().find((peer) => peer.address === address)?.id;
  }

  /** Why calls to `address` fail at present; null when they do not, or none is made. */
  problemAt(address: string): string | null {
    const trouble = this.#troubles.get(address);
    if (trouble === undefined || this.#context.clock.now() - trouble.lastAt > FORGOTTEN_AFTER_MS) return null;
    return trouble.problem;
  }
}

export function problemOf(error: unknown): string {
  const { failure, cause } = error instanceof TransportError ? error : { failure: "broken", cause: error };
  const { code } = (cause ?? {}) as { readonly code?: unknown };
  if (failure === "unresolved") return "has a name that cannot be resolved";
  if (failure === "refused") return "refuses connections";
  if (failure === "timeout" || code === "ETIMEDOUT") return "does not answer";
  if (typeof code !== "string" || code === "ECONNRESET" || code === "EPIPE") return "breaks off connections";
  return `cannot be called (${code})`;
}
