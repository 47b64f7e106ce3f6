import type { RaftLiteError } from "../errors.ts";
import type { DurableView } from "./durable-view.ts";
import type { Availability, Members, RequestKind } from "./neighbors.ts";
import { MAX_WAITING, notLeaderError, overloadedError, tooLargeError } from "./refusals.ts";
import type { RequestOptions } from "./requests.ts";
import type { Turns } from "./turns.ts";

interface CheckParts {
  readonly availability: Availability;
  readonly durable: DurableView;
  readonly members: Members;
  readonly turns: Turns;
}

/** Room for a 1 MiB value, a key and metadata. A command must fit into one exchange in every encoding. */
const MAX_COMMAND_BYTES = (1 << 20) + (64 << 10);

/** The checks that writes, reads and renewals share, before the node accepts one. */
export class RequestChecks {
  readonly #parts: CheckParts;

  constructor(parts: CheckParts) {
    this.#parts = parts;
  }

  /** Returns the error for a new request that needs the leader, or null. `waiting` counts the pending ones of its kind. */
  refusalOf(options: RequestOptions, waiting: number, bytes = 0): RaftLiteError | null {
    const { availability, durable, members, turns } = this.#parts;
    const blocker = availability.blockerOf("request");
    if (blocker !== null) return blocker.errorOf("none");
    if (bytes > MAX_COMMAND_BYTES) return tooLargeError(bytes, MAX_COMMAND_BYTES);
    const { role, leader } = durable.view;
    if (!options.forward && role !== "Leader") {
      // Wake a quiesced cluster, because this client needs a leader.
      turns.wake();
      return notLeaderError(leader, leader && members.addressOf(leader), () => availability.whyNoLeader());
    }
    return waiting >= MAX_WAITING ? overloadedError(waiting) : null;
  }

  /** Throws if the node does not serve this kind of request now. `outcome` goes into the error. */
  require(kind: RequestKind, outcome: "none" | "unknown"): void {
    const blocker = this.#parts.availability.blockerOf(kind);
    if (blocker === null) return;
    // A quiesced node must wake to receive the data.
    if (blocker.name === "no-data") this.#parts.turns.wake();
    throw blocker.errorOf(outcome);
  }
}
