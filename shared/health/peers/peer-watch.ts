import type { PeerDirectory } from "../../membership/discovery/peer-directory.ts";
import type { Gate } from "../../membership/gate.ts";
import { GROUP_ADVICE } from "../../membership/identity/out-text.ts";
import type { RollbackDetector } from "../../membership/identity/rollback-detector.ts";
import type { NodeOptions } from "../../membership/node-options.ts";
import type { RpcObserver, RpcOutcome } from "../../peers/collaborators.ts";
import type { RpcClient } from "../../peers/rpc-client.ts";
import type { FailedRpc, RpcFailure } from "../../peers/rpc-failure.ts";
import { byteLength } from "../../peers/rpc-parts.ts";
import type { LeaderNotes, RequestHead, ResponseHead } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { CoreRequests, RaftReader } from "../../replica/core.ts";
import type { DurableView } from "../../replica/durable-view.ts";
import type { CatchUp } from "../../replica/log/catch-up.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { Clock } from "../../replica/ports.ts";
import type { EventHandlers, Service } from "../../replica/services.ts";
import type { Turns } from "../../replica/turns.ts";
import { CommitWatch } from "./commit-watch.ts";
import { ForwardWatch } from "./forward-watch.ts";
import { LeaderReach } from "./leader-reach.ts";
import { MajorityWatch } from "./majority-watch.ts";
import { PeerHealth } from "./peer-health.ts";
import { ReplicationWatch } from "./replication-watch.ts";

interface PeerWatchParts {
  readonly catchUp: CatchUp;
  readonly clock: Clock;
  readonly core: CoreRequests;
  readonly directory: PeerDirectory;
  readonly durable: DurableView;
  readonly gate: Gate;
  readonly id: NodeId;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly rollbackDetector: RollbackDetector;
  readonly rpc: RpcClient;
  readonly turns: Turns;
}

/** Watches the outcomes of RPCs, and explains what is wrong with the links to the peers. */
export class PeerWatch implements RpcObserver, Service {
  readonly on: EventHandlers = {
    sending: (now) => this.#poll(now),
    rpcFailed: (failure, now) => this.#replication.recordFailure(failure, now),
  };
  readonly health: PeerHealth;
  readonly commits: CommitWatch;
  readonly majority: MajorityWatch;
  readonly leaderReach: LeaderReach;
  readonly forwards: ForwardWatch;
  readonly #replication: ReplicationWatch;
  readonly #parts: PeerWatchParts;

  constructor(parts: PeerWatchParts) {
    const { directory, gate, rollbackDetector, rpc } = parts;
    this.#parts = parts;
    this.health = new PeerHealth(parts, directory.known);
    this.commits = new CommitWatch(parts, directory.known, this.health);
    this.majority = new MajorityWatch(parts, directory, this.health, rollbackDetector);
    this.leaderReach = new LeaderReach(parts, directory.known, this.health, (peer) =>
      gate.ask(peer, 2 * rpc.rpcTimeoutMs),
    );
    this.forwards = new ForwardWatch(parts, this.commits, (leader, bytes) => rpc.askPadded(leader, bytes));
    this.#replication = new ReplicationWatch(parts);
    gate.onUnconfirmedLeader = (leader) => this.leaderReach.recordUnconfirmed(leader);
  }

  #poll(now: number): void {
    this.majority.poll(now);
    this.commits.poll(now);
    this.leaderReach.poll(now);
    if (this.forwards.streak !== null) this.forwards.poll(now);
  }

  recordSuccess(address: string, hasPayload: boolean): void {
    this.health.recordSuccess(address, hasPayload);
  }

  recordFailure(address: string, failure: RpcFailure, rpc: FailedRpc): void {
    this.health.recordFailure(address, failure, rpc);
  }

  recordOutcome({ peer, queue, messages, request, startedAt, reached }: RpcOutcome): void {
    if (reached && queue === "entries") this.#replication.recordDelivery(peer);
    this.leaderReach.recordRpc(peer, reached);
    if (reached) {
      if (this.forwards.streak !== null) this.forwards.recordSuccess(peer, byteLength(request));
    } else if (messages.some(({ type }) => type === "Forward"))
      this.forwards.recordFailure(peer, byteLength(request), startedAt);
  }

  recordRequest(head: RequestHead): void {
    this.commits.recordRpc(head);
  }

  recordResponse({ id, cannotCall }: ResponseHead): void {
    if (cannotCall !== this.#parts.id) this.#replication.recordNoReport(id);
    else this.#parts.turns.enqueue({ type: "task", run: (now) => this.#replication.recordReport(id, now) });
  }

  notesFor(address: string): LeaderNotes {
    return this.commits.notesFor(address);
  }

  get cannotCall(): NodeId | null {
    return this.leaderReach.reported;
  }

  /** See `PeerFacts.canReach`. */
  canReach(id: NodeId): boolean {
    const address = this.#parts.directory.known.addressOf(id);
    return address !== null && this.health.answersAt(address);
  }

  /** See `PeerFacts.hasFailures`. */
  hasFailures(id: NodeId): boolean {
    return this.health.problemAt(this.#parts.directory.known.addressOf(id) ?? "") !== null;
  }

  /** Describes in one line which other members of a group are quarantined or unreachable. Null if none is, and outside a group. */
  absentMembers(): string | null {
    if (this.#parts.options.start?.type !== "group") return null;
    const notes = this.#parts.directory.known.peers().flatMap(({ id, address }) => {
      if (id !== null && this.#parts.rollbackDetector.isQuarantined(id))
        return `member ${id} is excluded: its log is incomplete or has diverged. ${GROUP_ADVICE}`;
      return this.health.answersAt(address) ? [] : `member ${id} ${this.health.problemAt(address)}`;
    });
    return notes.length === 0 ? null : notes.join("; ");
  }
}
