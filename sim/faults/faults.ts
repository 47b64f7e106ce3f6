import type { NodeId } from "../../shared/raft/types.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import { pickMachine } from "../cluster/machine.ts";
import type { Cut, NetworkProfile } from "../cluster/network.ts";
import { duringFaults } from "../cluster/world.ts";
import type { Random } from "../random.ts";
import { bridged, isolated, oneWay, split } from "./partitions.ts";

/** Injects a fault at `machine`, and possibly at other machines too. Returns false if the fault was not possible. */
type FaultInjector = (faults: Faults, machine: SimulatedMachine, random: Random) => unknown;

/** Injects machine, disk and network faults until `end` is called. Several faults may be active at once. */
export class Faults {
  /** The kinds of faults, by the names under which they are counted. */
  static readonly kinds: Readonly<Record<string, FaultInjector>> = {
    crash: (faults, machine) => faults.#crash(machine, false),
    "power loss": (faults, machine) => faults.#crash(machine, true),
    "crash at sync": (faults, machine, random) => {
      machine.disk.crashAtSync = () => faults.#crash(machine, random.chance(0.5));
    },
    "crash of new leaders": (faults, _, random) => faults.#crashNext("onLeader", random.int(1, 4)),
    "crash of voters": (faults, _, random) => faults.#crashNext("onVote", random.int(1, 5)),
    "crash of all": (faults) => {
      for (const machine of faults.#cluster.machines) faults.#crash(machine, false);
    },
    pause: (faults, machine, random) => faults.#pause(machine, random.between(300, 4000)),
    "pause behind a partition": (faults, machine, random) => {
      return faults.#pauseCutOff(machine, random.between(600, 2500));
    },
    hiccup: (faults, machine, random) => faults.#pause(machine, random.between(10, 250)),
    partition: (faults, { id }, random) => faults.#cut(split(faults.#ids, id, random)),
    "one-way partition": (faults, { id }, random) => faults.#cut(oneWay(faults.#ids, id, random)),
    "bridge partition": (faults, { id }, random) => faults.#cut(bridged(faults.#ids, id, random)),
    "network storm": (faults) => faults.#storm(),
    "slow disk": (faults, machine) => faults.#slowDisks(machine),
    "stalled disk": (faults, machine) => faults.#stallDisk(machine),
    "failing write": (_, machine) => machine.disk.failNext("write"),
    "failing sync": (_, machine) => machine.disk.failNext("sync"),
    "clean stop": (_, machine) => machine.stop(),
    "clock step": (_, { options }, random) => options.clock.stepWallTime(random.between(-5000, 5000)),
  };

  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  readonly #enabled: readonly string[];
  /** Mean time between two faults. */
  readonly #gapMs: number;
  /** Each function ends one active fault. */
  readonly #faultEnds = new Set<() => void>();
  readonly #calm: NetworkProfile;
  #held = false;

  /** `rate`: see `SimulationOptions.faultRate`. */
  constructor(cluster: SimulatedCluster, random: Random, rate = 1) {
    this.#cluster = cluster;
    this.#random = random;
    this.#calm = cluster.network.profile;
    const possible = Object.keys(Faults.kinds).filter(
      (name) => cluster.machines.length > 1 || !/partition|storm/.test(name),
    );
    // Each run enables only a random subset of the fault kinds, because one kind can hide the bugs that another would
    // reveal.
    const enabled = possible.filter(() => random.chance(0.55));
    // A lone node's disk stalls in every run, because a stalled leader with peers nearly always hands over instead of
    // stepping down.
    if (cluster.machines.length === 1) enabled.push("stalled disk");
    this.#enabled = enabled.length > 0 ? enabled : [random.pick(possible)];
    this.#gapMs = random.between(120, 900) / rate;
    for (const machine of cluster.machines) this.supervise(machine);
  }

  get #ids(): NodeId[] {
    return this.#cluster.machines.filter(({ isRetired }) => !isRetired).map(({ id }) => id);
  }

  /** Makes the machine restart its process whenever the process exits by itself. */
  supervise(machine: SimulatedMachine): void {
    machine.onExit = () => this.#restartLater(machine);
  }

  keepDown(machine: SimulatedMachine, forMs: number): void {
    this.#crash(machine, this.#random.chance(0.5), forMs);
  }

  /** Crashes a leader that has just changed the configuration, or partitions it and the newest machine from the rest. */
  strike(id: NodeId): void {
    const { machines, monitor, counts, faultsHaveEnded } = this.#cluster;
    if (faultsHaveEnded || this.#held) return;
    monitor.does(id, "fault: during a change of members");
    counts.add("fault: during a change of members");
    const part = [id, machines.at(-1)?.id];
    if (this.#random.chance(0.5)) this.#cut((from, to) => part.includes(from) !== part.includes(to));
    else this.#crash(machines.find((one) => one.id === id)!, this.#random.chance(0.5));
  }

  /** See `Stage.pauseLeader`. */
  pauseLeader(id: NodeId, forMs: number): boolean {
    const { machines, monitor, faultsHaveEnded } = this.#cluster;
    const leader = machines.find((one) => one.id === id && one.isLeader);
    if (faultsHaveEnded || this.#held || leader === undefined) return false;
    if (!this.#pauseCutOff(leader, forMs)) return false;
    monitor.does(id, "fault: pause behind a partition");
    return true;
  }

  start(): void {
    this.#disturbBootstrap(this.#random.fork("founding"));
    duringFaults(this.#cluster, this.#random, this.#gapMs, () => {
      if (!this.#held) this.#cause(this.#random.pick(this.#enabled));
    });
  }

  /** Heals all active faults, and injects no new faults until `release` is called. */
  hold(): void {
    this.#held = true;
    for (const endFault of [...this.#faultEnds]) endFault();
  }

  release(): void {
    this.#held = false;
  }

  /** Heals all active faults, and stops fault injection for the rest of the run. */
  end(): void {
    const { machines, monitor, network } = this.#cluster;
    this.#cluster.faultsHaveEnded = true;
    monitor.onLeader = null;
    monitor.onVote = null;
    // End all faults now, which also restarts crashed machines. The checks in recovery.ts look only at running machines, so
    // they would skip a machine that is still down.
    for (const endFault of [...this.#faultEnds]) endFault();
    for (const machine of machines.filter(({ disk }) => disk.failureIsDue)) machine.restart();
    network.profile = { ...this.#calm, lossRate: 0, duplicateRate: 0, longDelayRate: 0 };
    network.repeatsBroken = false;
    network.onRequest = null;
  }

  /**
   * Provokes competing candidates during the bootstrap, which most other faults begin too late to hit. In a new cluster, one
   * node campaigns early, without waiting for its election timeout. In most runs this method crashes or isolates that node,
   * so that other nodes campaign too.
   */
  #disturbBootstrap(random: Random): void {
    const { machines, monitor, scheduler } = this.#cluster;
    if (random.chance(0.3)) return;
    monitor.onEarlyCandidate = (id) => {
      const machine = machines.find((one) => one.id === id)!;
      scheduler.after(random.exponential(random.pick([0.5, 4])), () => {
        if (this.#cluster.faultsHaveEnded || this.#held) return;
        monitor.does(id, "fault: during an early founding");
        if (random.chance(0.5)) this.#cut(isolated(id));
        else this.#crash(machine, random.chance(0.5));
      });
    };
  }

  #cause(name: string): void {
    const running = this.#cluster.machines.filter(({ process }) => process !== null);
    if (running.length === 0) return;
    // Half of the faults hit the leader, where they do most harm.
    const target = pickMachine(running, this.#random, 0.5);
    this.#cluster.monitor.does(target.id, `fault: ${name}`);
    if (Faults.kinds[name]?.(this, target, this.#random) !== false)
      this.#cluster.counts.add(`fault: ${name}`);
  }

  #crash(machine: SimulatedMachine, power: boolean, downMs?: number): void {
    if (machine.process === null || this.#cluster.faultsHaveEnded || this.#held) return;
    machine.crash(power);
    this.#restartLater(machine, downMs);
  }

  /**
   * Crashes the next `times` nodes shortly after they become leader or grant a vote. Crashed leaders leave diverging logs
   * (Raft paper, Figure 8). A crashed voter restarts during the same election, so it could vote twice if it had not
   * persisted its vote.
   */
  #crashNext(when: "onLeader" | "onVote", times: number): void {
    const random = this.#random;
    const { machines, monitor, scheduler } = this.#cluster;
    const afterMs = random.exponential(random.pick(when === "onLeader" ? [2, 8, 40] : [0.5, 3]));
    monitor[when] = (id) => {
      const downMs = when === "onVote" ? random.between(1, 20) : undefined;
      const machine = machines.find((each) => each.id === id);
      if (machine !== undefined) {
        const power = random.chance(0.5);
        scheduler.after(afterMs, () => this.#crash(machine, power, downMs));
      }
      if (times > 1) this.#crashNext(when, times - 1);
    };
  }

  #restartLater(machine: SimulatedMachine, downMs = this.#drawDownMs()): void {
    if (this.#cluster.faultsHaveEnded) machine.start();
    else this.#untilLater(downMs, () => machine.start());
  }

  #drawDownMs(): number {
    return this.#random.chance(0.3) ? this.#random.between(1, 60) : this.#random.between(60, 3000);
  }

  #pause(machine: SimulatedMachine, forMs: number): boolean {
    const { process } = machine;
    if (process === null || process.isPaused) return false;
    process.pause();
    this.#untilLater(forMs, () => process.resume());
    return true;
  }

  #stallDisk(machine: SimulatedMachine): boolean {
    if (machine.disk.isStalled) return false;
    machine.disk.stall();
    this.#untilLater(this.#random.between(200, 3000), () => machine.disk.unstall());
    return true;
  }

  /** Slows down one or several disks. With several, one log may get far ahead of what a majority has on disk. */
  #slowDisks(first: SimulatedMachine): void {
    const random = this.#random;
    const others = random.shuffle(this.#cluster.machines.filter((machine) => machine !== first));
    const slowed = [first, ...others.slice(0, random.chance(0.5) ? 0 : random.int(0, others.length))];
    for (const machine of slowed) {
      machine.disk.slowdown = random.between(20, 200);
      this.#untilLater(random.between(300, 3000), () => {
        machine.disk.slowdown = 1;
      });
    }
  }

  /** Pauses a node and partitions it for longer than the pause. It resumes without knowing what happened meanwhile. */
  #pauseCutOff(machine: SimulatedMachine, forMs: number): boolean {
    if (!this.#pause(machine, forMs)) return false;
    this.#cut(isolated(machine.id), forMs + this.#random.between(100, 1500));
    return true;
  }

  #cut(cut: Cut, forMs = this.#random.between(100, 4000)): void {
    const { network } = this.#cluster;
    network.cuts.add(cut);
    this.#untilLater(forMs, () => network.cuts.delete(cut));
  }

  #storm(): void {
    const { network } = this.#cluster;
    const random = this.#random;
    network.profile = {
      ...this.#calm,
      lossRate: random.between(0, 0.4),
      duplicateRate: random.between(0, 0.2),
      longDelayRate: random.between(0, 0.3),
      longDelayMs: random.between(50, 1500),
    };
    this.#untilLater(random.between(200, 3000), () => {
      network.profile = this.#calm;
    });
  }

  #untilLater(afterMs: number, endFault: () => void): void {
    const once = () => {
      if (this.#faultEnds.delete(once)) endFault();
    };
    this.#faultEnds.add(once);
    this.#cluster.scheduler.after(afterMs, once);
  }
}
