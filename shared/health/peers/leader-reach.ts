import type { KnownPeers } from "../../membership/discovery/known-peers.ts";
import type { NodeOptions } from "../../membership/node-options.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import { hasOnlyDurableObjects } from "../../replica/hibernation.ts";
import type { Clock } from "../../replica/ports.ts";
import type { PeerHealth } from "./peer-health.ts";

interface LeaderReachParts {
  readonly clock: Clock;
  readonly id: NodeId;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
}

/**
 * The leader counts as unreachable after this many failed probes. A single failure may be a lost packet or a closed
 * connection.
 */
const MIN_FAILED_PROBES = 2;

/**
 * Tracks whether a follower can send RPCs to its leader. A follower acknowledges heartbeats in its replies, so it keeps
 * following a leader that it cannot reach. But it can then neither forward a command nor confirm a read.
 *
 * A follower that has not reached its leader for an election timeout probes it with an empty RPC. This needs no timer,
 * because heartbeats run the loop. So a quiesced node sends no probes.
 *
 * While those probes fail, a voter also probes the other voters. If one answers, the fault is probably the leader's, and
 * the follower reports it in its replies (replication-watch.ts).
 */
export class LeaderReach {
  /** The leader that this node reports as impossible to call, or null. */
  reported: NodeId | null = null;
  readonly #parts: LeaderReachParts;
  readonly #known: KnownPeers;
  readonly #health: PeerHealth;
  readonly #probe: (peer: NodeId) => Promise<boolean>;
  /** The leader that is tracked. Null if this node is the leader, is quiesced, or knows no leader. */
  #leader: NodeId | null = null;
  /** When the leader was last reached or probed. */
  #triedAt = 0;
  #isProbing = false;
  /** Whether an RPC to the leader has failed since the last successful one. */
  #hasFailedRpc = false;
  #failedProbes = 0;
  /** The failed probes, except those that may only have waited for the leader to accept a connection. */
  #reportableProbes = 0;
  /** A leader whose RPC this node rejected, because it could not reach the leader's address to confirm the sender. */
  #unconfirmed: { readonly id: NodeId; readonly at: number } | null = null;

  /** `probe` resolves with whether the peer itself has answered. It never rejects. */
  constructor(
    parts: LeaderReachParts,
    known: KnownPeers,
    health: PeerHealth,
    probe: (peer: NodeId) => Promise<boolean>,
  ) {
    this.#parts = parts;
    this.#known = known;
    this.#health = health;
    this.#probe = probe;
  }

  /** Probes the leader if a probe is due. Must be called in every turn of the loop. */
  poll(now: number): void {
    const { raft, options } = this.#parts;
    const maxElectionTimeoutMs = raft.maxElectionTimeoutMs();
    const leader = raft.role === "Leader" || raft.quiet ? null : raft.leader;
    if (leader !== this.#leader) {
      this.#leader = leader;
      this.#reset(now);
    }
    if (leader === null || this.#isProbing || now < this.#triedAt + maxElectionTimeoutMs) return;
    this.#triedAt = now;
    // Probe a leader that is a Durable Object only after an RPC to it has failed. Routine probes would be billed, and the
    // faults that they look for, a wrong address or a firewall, cannot occur there.
    if (!this.#hasFailedRpc && options.isDurableObject?.(this.#known.addressOf(leader) ?? "")) return;
    this.#isProbing = true;
    void this.#probe(leader).then((reached) => {
      this.#isProbing = false;
      this.recordRpc(leader, reached);
      if (!reached && leader === this.#leader) this.#recordFailedProbe(leader);
    });
  }

  #recordFailedProbe(leader: NodeId): void {
    const { id: self, options, raft } = this.#parts;
    this.#failedProbes++;
    const address = this.#known.addressOf(leader) ?? "";
    if (options.host.transport.acceptsSlowly?.(address, options.timings.electionTimeoutMinMs)) {
      this.#reportableProbes = 0;
      this.reported = null;
      return;
    }
    if (++this.#reportableProbes < MIN_FAILED_PROBES) return;
    const voters = this.#known.memberIds();
    if (!voters.includes(self) || hasOnlyDurableObjects(options, raft.configuration)) return;
    const probes = voters
      .filter((id) => id !== self && id !== leader)
      .map(async (id) => {
        const reached = await this.#probe(id);
        if (reached && this.#reportableProbes >= MIN_FAILED_PROBES) this.reported = this.#leader;
        return reached;
      });
    void Promise.all(probes).then((reached) => {
      if (!reached.includes(true)) this.reported = null;
    });
  }

  /** Records whether an RPC reached `peer`. */
  recordRpc(peer: NodeId, reached: boolean): void {
    if (peer !== this.#leader) return;
    if (reached) this.#reset(this.#parts.clock.now());
    else this.#hasFailedRpc = true;
  }

  recordUnconfirmed(leader: NodeId): void {
    this.#unconfirmed = { id: leader, at: this.#parts.clock.now() };
  }

  #reset(now: number): void {
    this.#triedAt = now;
    this.#hasFailedRpc = false;
    this.#failedProbes = 0;
    this.#reportableProbes = 0;
    this.reported = null;
  }

  /** Returns why this node cannot reach a leader whose RPCs it receives, in one line, or null if there is no such problem. */
  problem(): string | null {
    const leader = this.#unreached();
    if (leader === null) return null;
    const address = this.#known.addressOf(leader);
    const start = `this node receives heartbeats from leader ${leader} but cannot reach it`;
    if (address === null) return `${start}: its address is not known`;
    const problem = this.#health.problemAt(address) ?? "belongs to another node, or rejects this node";
    return `${start}: ${address} ${problem}`;
  }

  #unreached(): NodeId | null {
    const { raft, clock } = this.#parts;
    const maxElectionTimeoutMs = raft.maxElectionTimeoutMs();
    if (raft.leader !== null) return this.#failedProbes >= MIN_FAILED_PROBES ? this.#leader : null;
    const unconfirmed = this.#unconfirmed;
    return unconfirmed !== null && clock.now() - unconfirmed.at <= maxElectionTimeoutMs
      ? unconfirmed.id
      : null;
  }
}
