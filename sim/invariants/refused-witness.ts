import type { NodeEvent } from "../../shared/node/observe/events.ts";
import type { ExchangeBody } from "../../shared/node/ports.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import { readExchange } from "../cluster/wire-exchange.ts";
import type { Monitor, Witness } from "./monitor.ts";

/**
 * Judges a directory that must be refused: it never leads, and from the moment it was refused it neither votes nor
 * acknowledges. The other invariants are not told of its disk, votes and acknowledgements, so they find a leader or a commit
 * that depends on these.
 */
export class RefusedWitness implements Witness {
  readonly #monitor: Monitor;
  /** The directory's node knows that it is refused. */
  isTold = false;

  constructor(monitor: Monitor) {
    this.#monitor = monitor;
  }

  readonly report: Witness["report"] = (invariant, detail, cause) => {
    this.#monitor.report(invariant, `the refused directory: ${detail}`, cause);
  };

  started(id: NodeId): void {
    this.#monitor.does(id, "refused directory starts");
  }

  ended(id: NodeId): void {
    this.#monitor.does(id, "refused directory ends");
  }

  failed(id: NodeId, error: unknown): void {
    this.#monitor.failed(id, error);
  }

  traced(id: NodeId, { trace }: NodeEvent): void {
    this.#monitor.does(id, `refused directory: ${trace.type}`, trace);
    if (trace.type === "refused") this.isTold = true;
    if (trace.type === "leader") this.#takesPart(id, `leads term ${trace.term}`);
  }

  leaves(id: NodeId, to: NodeId, body: ExchangeBody): void {
    for (const message of readExchange(body, to).messages ?? []) {
      this.#monitor.does(id, `refused directory → ${to}`, message);
      if (message.type === "RequestVoteResponse" && message.voteGranted && !message.preVote) {
        this.#monitor.elections.votesInVain(to, message.requestTerm ?? message.term);
        if (this.isTold) this.#takesPart(id, `votes for ${to} in term ${message.term}`);
      }
      if (message.type === "AppendEntriesResponse" && message.success && this.isTold) {
        this.#takesPart(id, `acknowledges entry ${message.matchIndex} to ${to}`);
      }
    }
  }

  opened(): void {}
  written(): void {}
  synced(): void {}
  applied(): void {}
  dumped(): void {}

  #takesPart(id: NodeId, how: string): void {
    this.#monitor.report("refused-directory-stays-out", `${id} with a refused directory ${how}`);
  }
}
