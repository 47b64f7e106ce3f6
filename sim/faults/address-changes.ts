import { nodesOf } from "../../shared/raft/configuration.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import { Random } from "../random.ts";

const wrongProbability = 0.2;
const correctedAfterMs = { low: 200, high: 4000 };
const farProbability = 0.2;
/** The range of a distant machine's round-trip time, as fractions of the shortest election timeout. */
const farRoundTrip = { low: 0.25, high: 0.6 };

/**
 * Address faults: a new machine may announce a wrong address at first, or be far away, and a member may move. The peer
 * lists of the existing machines do not change.
 *
 * The guarantee: a join still completes, and eventually every stored address leads to its member.
 */
export class AddressChanges {
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  #used = 0;
  /** The one move of this run. */
  #move: { readonly from: string; readonly to: string } | null = null;

  constructor(seed: number, cluster: SimulatedCluster) {
    this.#cluster = cluster;
    this.#random = new Random(seed, "address changes");
  }

  unused(): string {
    return `http://10.0.2.${++this.#used}:8000`;
  }

  /** Adds address faults to a joining machine before its first start. Returns the counters to increment once it has joined. */
  addFaults(machine: SimulatedMachine): string[] {
    const kinds =
      !machine.options.runsAsDurableObject && this.#random.chance(wrongProbability)
        ? [this.#announceWrongly(machine)]
        : [];
    // Add no latency if the machine's messages are limited to a few entries, because it could then never catch up with the
    // clients' writes.
    if (machine.options.limits.maxMessageEntries !== undefined || !this.#random.chance(farProbability))
      return kinds;
    const { machines, network, monitor } = this.#cluster;
    const timeoutMs = Math.min(
      ...[machine, ...machines].map(({ options }) =>
        options.clock.trueMs(options.timings.electionTimeoutMinMs),
      ),
    );
    const roundTripMs = timeoutMs * this.#random.between(farRoundTrip.low, farRoundTrip.high);
    network.distances.set(machine.id, Math.max(0, roundTripMs / 2 - network.profile.maxDelayMs));
    monitor.does(machine.id, "is far away", { roundTripMs });
    return machine.joins?.joinOptions.stays ? kinds : [...kinds, "got a vote far away"];
  }

  #announceWrongly(machine: SimulatedMachine): string {
    const { machines, network, monitor, scheduler } = this.#cluster;
    const random = this.#random;
    const others = machines.filter(({ address }) => address !== machine.address);
    const isTaken = others.length > 0 && random.chance(0.5);
    const wrong = isTaken ? random.pick(others).address : this.unused();
    if (!isTaken) network.vacate(wrong, random.pick(["closed", "silent"] as const));
    machine.wrongAddress = wrong;
    monitor.does(machine.id, "announces", wrong);
    scheduler.after(random.between(correctedAfterMs.low, correctedAfterMs.high), () => {
      machine.wrongAddress = null;
      monitor.does(machine.id, "announces", machine.address);
      if (machine.process !== null) machine.restart();
    });
    return `corrected the address of ${isTaken ? "another node" : "no node"}`;
  }

  /**
   * Restarts a member at a new address. This happens at most once per run, because two members that move at the same time
   * would each know only the other's old address.
   */
  move(machine: SimulatedMachine): void {
    const { network, monitor, counts } = this.#cluster;
    if (
      this.#move !== null ||
      machine.options.runsAsDurableObject ||
      machine.process === null ||
      !this.#knowsAll(machine)
    )
      return;
    if (this.#cluster.machines.some((one) => this.#wouldLose(one, machine))) return;
    machine.crash(false);
    const from = machine.address;
    machine.address = this.unused();
    this.#move = { from, to: machine.address };
    network.move(machine, from, machine.address, this.#random.pick(["closed", "silent"] as const));
    monitor.does(machine.id, "moves", machine.address);
    counts.add("members: moved");
    machine.start();
  }

  /**
   * Returns a peer list as an operator writes it for a new node. That node first meets a moved member at its new address, so it
   * sees no move, and would never dial around an old address in its list (docs/internals/bootstrap.md).
   */
  upToDate<Peer extends { readonly address: string }>(peers: readonly Peer[]): Peer[] {
    const move = this.#move;
    return peers.map((peer) => (peer.address === move?.from ? { ...peer, address: move.to } : peer));
  }

  /**
   * Whether the given initial node would lose contact with `mover` if `mover` changed its address. An initial node that has
   * no log entry of the cluster yet recognises a peer only by the address in its peer list, unless an entry from an
   * abandoned bootstrap names that peer. Only an operator could repair the peer list, so the simulator avoids such a move.
   */
  #wouldLose({ id, joins, hasLostDisk }: SimulatedMachine, mover: SimulatedMachine): boolean {
    const { logs } = this.#cluster.monitor;
    if (joins !== null || hasLostDisk || logs.hasEntryOfCluster(id)) return false;
    const slots = logs.of(id).durable.log.at(-1)?.configuration?.slots ?? [];
    return !slots.some((slot) => slot.id === mover.id);
  }

  /**
   * Whether the machine has the committed configuration. A moving machine must know all its peers, because they learn the
   * new address from its RPCs.
   */
  #knowsAll({ id }: SimulatedMachine): boolean {
    const { logs } = this.#cluster.monitor;
    const known = logs.of(id).durable.log.at(-1)?.configuration;
    return JSON.stringify(known) === JSON.stringify(logs.committedConfiguration);
  }

  /**
   * Returns the live members whose stored address is stale. The list is empty at the first cluster version, which never
   * updates addresses. It is also empty for a single node, whose address is corrected only when another node joins.
   */
  outdated(): string[] {
    const { machines, monitor, network } = this.#cluster;
    const configuration = monitor.logs.committedConfiguration;
    if (configuration?.level === undefined) return [];
    const living = nodesOf(configuration).filter(({ id }) =>
      machines.some((one) => one.id === id && !one.hasLostDisk),
    );
    if (living.length < 2) return [];
    return living.filter(({ id, address }) => network.at(address)?.id !== id).map(({ id }) => id);
  }
}
