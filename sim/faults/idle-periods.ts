import type { RaftLimits } from "../../shared/raft/core.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import type { Cut } from "../cluster/network.ts";
import { duringFaults } from "../cluster/world.ts";
import { Random } from "../random.ts";
import { isolated } from "./partitions.ts";

const idleProbability = 0.5;
/** The mean time between idle periods, and the range of their length. */
const meanGapMs = 2500;
const lengthMs = { low: 200, high: 4000 };
/**
 * While clients are paused, a quiesced node is evicted or partitioned every `faultGapMs` on average. The partition outlasts
 * the pause by `cutOffMs`.
 */
const faultGapMs = 400;
const cutOffMs = { low: 300, high: 4000 };

/** @internal */
export function hasIdlePeriods(seed: number): boolean {
  return new Random(seed, "lulls").chance(idleProbability);
}

/**
 * Creates periods without client requests, during which fault injection continues. Half of the runs enable quiescence
 * (shared/raft/quiescence.ts), and only those runs have them. Quiesced nodes are evicted from memory like Durable Objects,
 * or are partitioned so that they miss what the other nodes do after waking.
 */
export class IdlePeriods {
  readonly #random: Random;
  readonly #cluster: SimulatedCluster;
  readonly #mayQuiesce: boolean;
  readonly #areDurableObjects: boolean;
  readonly #afterMs: number;
  readonly #awayAfterMs: number;
  readonly #cuts = new Set<Cut>();
  #until = 0;
  #isHeld = false;

  constructor(seed: number, cluster: SimulatedCluster, areDurableObjects = false) {
    this.#random = new Random(seed, "lulls");
    this.#cluster = cluster;
    this.#mayQuiesce = this.#random.chance(idleProbability) || areDurableObjects;
    this.#areDurableObjects = areDurableObjects;
    // Often give Durable Objects a very short idle time, so that they quiesce between two requests of a client, long before
    // the next heartbeat.
    this.#afterMs =
      areDurableObjects && this.#random.chance(0.5)
        ? this.#random.between(1, 20)
        : this.#random.between(20, 600);
    this.#awayAfterMs = this.#random.between(300, 5000);
    if (this.#mayQuiesce) cluster.counts.add("clusters that may fall silent");
  }

  /**
   * Picks the quiescence settings for one machine. Some machines get `quiesceAfterMs` 0, so they never quiesce the cluster
   * while they lead.
   */
  drawLimits(): Partial<RaftLimits> {
    if (!this.#mayQuiesce) return {};
    const quiesceAfterMs = this.#areDurableObjects || this.#random.chance(0.8) ? this.#afterMs : 0;
    return { quiesceAfterMs, awayAfterMs: this.#awayAfterMs };
  }

  /** The remaining time of the current idle period, or 0 if there is none. */
  get remainingMs(): number {
    return this.#isHeld ? lengthMs.low : Math.max(0, this.#until - this.#cluster.scheduler.now);
  }

  start(): void {
    if (!this.#mayQuiesce) return;
    const { scheduler, counts } = this.#cluster;
    duringFaults(this.#cluster, this.#random, meanGapMs, () => {
      counts.add("lulls");
      this.#until = scheduler.now + this.#random.between(lengthMs.low, lengthMs.high);
      this.#faultLater();
    });
  }

  #faultLater(): void {
    this.#cluster.scheduler.after(this.#random.exponential(faultGapMs), () => {
      if (this.remainingMs === 0) return;
      const machine = this.#random.pick(this.#cluster.machines);
      if (this.#random.chance(0.5)) this.#evict(machine);
      else this.#cutOff(machine);
      this.#faultLater();
    });
  }

  #evict(machine: SimulatedMachine): void {
    const { counts, machines, monitor, faultsHaveEnded } = this.#cluster;
    // After fault injection has ended, do not evict a leader with running TTLs. Each restart resets the TTLs, so they would
    // never expire while `during` keeps the clients paused.
    if (faultsHaveEnded && machine.process?.stateMachine.leaderTimers?.running.size) return;
    // After fault injection has ended, do not evict a Durable Object that has no cluster yet while it or another such node
    // is awake. Each restart begins its peer discovery and its timeout again, and the other's vote requests restart it, so
    // they would never quiesce together. The platform evicts an object only after ten seconds without a request.
    const isUnbound = ({ id }: SimulatedMachine) => monitor.logs.of(id).durable.clusterId === null;
    const isSearching = (one: SimulatedMachine) => isUnbound(one) && one.node?.isQuiesced === false;
    if (faultsHaveEnded && isUnbound(machine) && machines.some(isSearching)) return;
    if (!machine.evict()) return;
    monitor.does(machine.id, "is evicted");
    counts.add("evictions");
  }

  #cutOff({ id, node }: SimulatedMachine): void {
    const { counts, monitor, network, scheduler } = this.#cluster;
    // Start no partition after fault injection has ended. The recovery checks also pause the clients (see `during`), so this
    // code can still run then, and those checks need a healthy network.
    if (node?.isQuiesced !== true || this.#cluster.faultsHaveEnded) return;
    monitor.does(id, "is cut off");
    counts.add("quiet nodes cut off");
    const cut = isolated(id);
    network.cuts.add(cut);
    this.#cuts.add(cut);
    const forMs = this.remainingMs + this.#random.between(cutOffMs.low, cutOffMs.high);
    scheduler.after(forMs, () => network.cuts.delete(cut));
  }

  /** Clients send no requests until `wait` has ended. */
  async during(wait: () => Promise<void>): Promise<void> {
    this.#isHeld = true;
    await wait();
    this.#isHeld = false;
  }

  end(): void {
    this.#until = 0;
    for (const cut of this.#cuts) this.#cluster.network.cuts.delete(cut);
  }
}
