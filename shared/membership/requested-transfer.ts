import { findNode } from "../raft/configuration.ts";
import { isMember } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { Turns } from "../replica/turns.ts";

interface TransferParts {
  readonly core: CoreRequests;
  readonly raft: RaftReader;
  readonly turns: Turns;
}

export type TransferRefusal = "unknown-member" | "not-a-voter" | "last-voter" | "member-unreachable";

type TransferOutcome =
  | { readonly type: "started" }
  /** The last attempt was too recent. The repeated request starts the next one. */
  | { readonly type: "postponed" }
  | { readonly type: "refused"; readonly reason: TransferRefusal };

/** Attempts are this many election timeouts apart, because each holds writes back for up to one. */
const TIMEOUTS_PER_ATTEMPT = 3;

/** The leader's part of a leadership transfer that an operator has requested. */
export class RequestedTransfer {
  readonly #parts: TransferParts;
  #lastAttempt = { term: 0, at: 0 };

  constructor(parts: TransferParts) {
    this.#parts = parts;
  }

  /** Starts a transfer to `to`, or to the best voter. */
  start(to: NodeId | undefined, now: number): TransferOutcome {
    const { core, raft, turns } = this.#parts;
    const configuration = raft.configuration!;
    if (to !== undefined && findNode(configuration, to) === undefined) return refused("unknown-member");
    const targets = raft
      .view()
      .peers.filter(({ id }) => isMember(configuration, id) && (to === undefined || id === to));
    if (targets.length === 0) return refused(to === undefined ? "last-voter" : "not-a-voter");
    // A quiesced leader does not know which followers are up.
    turns.wake();
    const timeoutMs = raft.electionTimeoutMs();
    if (!targets.some(({ contactMs }) => contactMs !== null && contactMs < timeoutMs))
      return refused("member-unreachable");
    const { term, at } = this.#lastAttempt;
    if (term === raft.term && now < at + TIMEOUTS_PER_ATTEMPT * timeoutMs) return { type: "postponed" };
    this.#lastAttempt = { term: raft.term, at: now };
    core.transferLeadership(to === undefined ? {} : { to }, now);
    return { type: "started" };
  }
}

function refused(reason: TransferRefusal): TransferOutcome {
  return { type: "refused", reason };
}
