import type { PeerDirectory } from "../../membership/discovery/peer-directory.ts";
import type { Gate } from "../../membership/gate.ts";
import type { NodeOptions } from "../../membership/node-options.ts";
import type { RpcClient } from "../../peers/rpc-client.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import { hasOnlyDurableObjects } from "../../replica/hibernation.ts";
import type { Clock } from "../../replica/ports.ts";
import { blockedForwardBytes } from "./diagnosis.ts";
import type { Link } from "./link.ts";
import { MIN_FAILED_PROBES, Probes } from "./link.ts";

export interface ProbeParts {
  readonly clock: Clock;
  readonly directory: PeerDirectory;
  readonly gate: Gate;
  readonly id: NodeId;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly rpc: RpcClient;
}

/**
 * Sends a follower's probes, and records their results in the link to its leader. This needs no timer, because heartbeats run
 * the loop. So a quiesced node sends no probes.
 */
export class LeaderProbes {
  readonly #parts: ProbeParts;
  #isProbing = false;
  /** When the next padded probe is due. Infinity while one is in flight. */
  #paddedAt = Number.NEGATIVE_INFINITY;

  constructor(parts: ProbeParts) {
    this.#parts = parts;
  }

  /** Sends the probes that are due on the link to the leader. Returns when to call it again, at the latest. */
  poll(link: Link, probes: Probes, now: number): number {
    const { raft } = this.#parts;
    const intervalMs = raft.maxElectionTimeoutMs();
    if (!this.#isProbing && now >= probes.triedAt + intervalMs) this.#sendEmpty(link, probes, now);
    if (link.forwardFailures === null) return probes.triedAt + intervalMs;
    link.expireForwardFailures(raft.electionTimeoutMs(), now);
    const bytes = blockedForwardBytes(link, raft.electionTimeoutMs());
    if (bytes !== null && now >= this.#paddedAt) this.#sendPadded(link, bytes, now + intervalMs);
    return now;
  }

  /** Probes a leader that has not been reached for an election timeout. */
  #sendEmpty(link: Link, probes: Probes, now: number): void {
    const { clock, options } = this.#parts;
    probes.triedAt = now;
    // Probe a leader that is a Durable Object only after an RPC to it has failed. Routine probes would be billed, and the
    // faults that they look for, a wrong address or a firewall, cannot occur there.
    if (!probes.hasFailedRpc && options.isDurableObject?.(this.#addressOf(link))) return;
    this.#isProbing = true;
    void this.#ask(link.peer).then((reached) => {
      this.#isProbing = false;
      if (link.probes === null) return;
      if (reached) link.probes = new Probes(clock.now());
      else this.#recordFailure(link, link.probes);
    });
  }

  #recordFailure(link: Link, probes: Probes): void {
    const { host, timings } = this.#parts.options;
    probes.hasFailedRpc = true;
    probes.failed++;
    if (host.transport.acceptsSlowly?.(this.#addressOf(link), timings.electionTimeoutMinMs)) {
      probes.reportable = 0;
      probes.isReported = false;
    } else if (++probes.reportable >= MIN_FAILED_PROBES) this.#askOtherVoters(link.peer, probes);
  }

  /** Finds out whether the fault is the leader's or this node's. */
  #askOtherVoters(leader: NodeId, probes: Probes): void {
    const { directory, id: self, options, raft } = this.#parts;
    const voters = directory.known.memberIds();
    if (!voters.includes(self) || hasOnlyDurableObjects(options, raft.configuration)) return;
    const answers = voters
      .filter((id) => id !== self && id !== leader)
      .map(async (id) => {
        const reached = await this.#ask(id);
        if (reached && probes.reportable >= MIN_FAILED_PROBES) probes.isReported = true;
        return reached;
      });
    void Promise.all(answers).then((reached) => {
      if (!reached.includes(true)) probes.isReported = false;
    });
  }

  /**
   * A follower that cannot forward writes is unhealthy, and a load balancer then sends it none. So only a probe of the failed
   * size can show that the fault is over.
   */
  #sendPadded(link: Link, bytes: number, nextAt: number): void {
    this.#paddedAt = Number.POSITIVE_INFINITY;
    void this.#parts.rpc.askPadded(link.peer, bytes).then((reached) => {
      this.#paddedAt = nextAt;
      if (reached) link.recordPassedSize(bytes);
    });
  }

  /** Resolves with whether the peer itself has answered. Never rejects. */
  #ask(peer: NodeId): Promise<boolean> {
    const { gate, rpc } = this.#parts;
    return gate.ask(peer, 2 * rpc.rpcTimeoutMs);
  }

  #addressOf({ peer }: Link): string {
    return this.#parts.directory.known.addressOf(peer) ?? "";
  }
}
