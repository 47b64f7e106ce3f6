import type { NodeId } from "../../shared/raft/types.ts";
import type { NodeEvent } from "../../shared/replica/observe/events.ts";
import type { ExchangeBody } from "../../shared/replica/ports.ts";
import { readExchange } from "../cluster/wire-exchange.ts";
import type { MachineObserver, Monitor } from "./monitor.ts";

/**
 * Observes a node with a wiped or copied data directory, which its peers must refuse. The node must never lead, and must
 * neither vote nor acknowledge after its refusal. Its disk, votes and acknowledgements are hidden from the other invariants,
 * so any election or commit that depends on this node causes a violation.
 */
export class RefusedObserver implements MachineObserver {
  readonly #monitor: Monitor;
  /** Whether the observed node has learned that its peers refuse it. */
  knowsRefusal = false;

  constructor(monitor: Monitor) {
    this.#monitor = monitor;
  }

  readonly report: MachineObserver["report"] = (invariant, detail, cause) => {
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
    if (trace.type === "refused") this.knowsRefusal = true;
    if (trace.type === "leader") this.#takesPart(id, `leads term ${trace.term}`);
  }

  leaves(id: NodeId, to: NodeId, body: ExchangeBody): void {
    for (const message of readExchange(body, to).messages ?? []) {
      this.#monitor.does(id, `refused directory → ${to}`, message);
      if (message.type === "RequestVoteResponse" && message.voteGranted && !message.preVote) {
        this.#monitor.elections.recordUncountedVote(to, message.requestTerm ?? message.term);
        if (this.knowsRefusal) this.#takesPart(id, `votes for ${to} in term ${message.term}`);
      }
      if (message.type === "AppendEntriesResponse" && message.success && this.knowsRefusal) {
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
