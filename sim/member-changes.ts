import { RaftLiteError } from "../shared/errors.ts";
import type { JoinWish } from "../shared/node/wire/messages.ts";
import type { NodeId } from "../shared/raft/types.ts";
import type { Faults } from "./faults.ts";
import { roleIn } from "./invariants/members.ts";
import type { Cluster } from "./machine.ts";
import { pickMachine, SimulatedMachine } from "./machine.ts";
import { MachineClock } from "./machine-clock.ts";
import { Random } from "./random.ts";
import { duringFaults } from "./world.ts";

const newNames: readonly NodeId[] = ["F", "G", "H", "I", "J", "K"];
/** No node is added to so many, unless it replaces one. */
const mostNodes = 6;
const meanGapsMs = [500, 2000, 4000];
const longestRemovalMs = 2000;
const leaderChance = 0.3;
const lookEveryMs = 500;
/** A fault may follow a leader's change of the configuration so soon that the entry is not committed yet. */
const meanUntilFaultMs = [0.2, 3, 30];

/**
 * An operator who adds, replaces and removes members while the other faults go on, and does not wait for one change to end
 * before the next.
 *
 * What is promised: all invariants hold, and after the faults every join and replacement comes to its end by itself. The
 * operator only starts a node again whose command line names a member that has gone meanwhile. Removed nodes keep
 * running until they are told.
 */
export class MemberChanges {
  readonly #cluster: Cluster;
  readonly #faults: Faults;
  readonly #random: Random;
  readonly #added: SimulatedMachine[] = [];
  /** Members whose removal was asked for, and may still begin. */
  readonly #leaving: NodeId[] = [];
  /** The name under which each new node is counted, once its change has ended. */
  readonly #kinds = new Map<NodeId, string>();

  constructor(seed: number, cluster: Cluster, faults: Faults) {
    this.#cluster = cluster;
    this.#faults = faults;
    this.#random = new Random(seed, "member changes");
  }

  /** No change is asked for while `mayChange` says false. */
  start(mayChange: () => boolean): void {
    const { counts, monitor, scheduler } = this.#cluster;
    const random = this.#random;
    counts.add("clusters whose members change");
    monitor.onChange = (leader) => {
      if (!random.chance(0.25)) return;
      scheduler.after(random.exponential(random.pick(meanUntilFaultMs)), () => this.#faults.strike(leader));
    };
    duringFaults(this.#cluster, random, random.pick(meanGapsMs), () => {
      if (mayChange() && this.#livingVoters().length > 0) this.#change();
    });
    this.#lookLater();
  }

  /** The nodes whose change has not ended. */
  get unfinished(): NodeId[] {
    return [...this.#arriving(), ...this.#leaving];
  }

  #arriving(): NodeId[] {
    return this.#added
      .filter((one) => !one.hasLostDisk && this.#roleOf(one.id) !== "removed" && !this.#hasArrived(one))
      .map(({ id }) => id);
  }

  #hasArrived({ id, joins }: SimulatedMachine): boolean {
    const { stays, replaces } = joins?.wish ?? {};
    if (this.#roleOf(id) !== (stays ? "learner" : "voter")) return false;
    return replaces === undefined || this.#roleOf(replaces) === "removed";
  }

  #roleOf(id: NodeId): ReturnType<typeof roleIn> {
    return roleIn(this.#cluster.monitor.logs.committedConfiguration, id);
  }

  #those(...roles: ReturnType<typeof roleIn>[]): SimulatedMachine[] {
    return this.#cluster.machines.filter(({ id }) => roles.includes(this.#roleOf(id)));
  }

  #livingVoters(): SimulatedMachine[] {
    return this.#those("voter").filter(({ hasLostDisk }) => !hasLostDisk);
  }

  #change(): void {
    const random = this.#random;
    const nodes = new Set([...this.#those("voter", "learner").map(({ id }) => id), ...this.#arriving()]).size;
    if (random.chance(nodes > 3 ? 0.4 : 0.1)) this.#remove();
    else if (this.#added.length === newNames.length) return;
    else if (nodes >= mostNodes || random.chance(0.6)) this.#replace();
    else if (random.chance(0.55)) this.#add("joined as a voter", {});
    else this.#add("joined as a learner", { stays: true });
  }

  #remove(): void {
    const { monitor, counts, scheduler } = this.#cluster;
    const members = this.#those("voter", "learner");
    const { id, isLeader } = pickMachine(members, this.#random, leaderChance);
    const kind = isLeader ? "the leader" : `a ${this.#roleOf(id)}`;
    const asked = this.#random.pick(members);
    asked.process?.deliver(() => {
      if (this.#cluster.faultsHaveEnded) return;
      monitor.does(asked.id, "is asked to remove", id);
      this.#leaving.push(id);
      scheduler.after(2 * longestRemovalMs, () => this.#leaving.shift());
      asked.node?.members(id, this.#random.int(200, longestRemovalMs)).then(
        () => {
          counts.add(`members: removed ${kind}`);
          if (this.#roleOf(id) === "removed") return;
          monitor.report(
            "acknowledged-took-effect",
            `${asked.id} calls ${id} removed, which is not committed`,
          );
        },
        (error: unknown) => {
          if (!(error instanceof RaftLiteError)) monitor.failed(asked.id, error);
          else if (error.status < 500) counts.add("members: removals refused");
        },
      );
    });
  }

  #replace(): void {
    const { monitor, network } = this.#cluster;
    const random = this.#random;
    const voters = this.#those("voter");
    const old = voters.find(({ hasLostDisk }) => hasLostDisk) ?? pickMachine(voters, random, leaderChance);
    const wish = { replaces: old.id };
    const canBeSpared = !old.hasLostDisk && voters.length >= 3;
    if (canBeSpared && random.chance(0.25)) {
      monitor.does(old.id, "loses its disk");
      old.loseDisk();
    }
    if (old.hasLostDisk) {
      const inPlace = network.at(old.options.address) === old && random.chance(0.5);
      if (inPlace) this.#add("replaced a lost disk, at its address", wish, old);
      else this.#add("replaced a lost disk", wish);
    } else if (canBeSpared && random.chance(0.3)) {
      this.#faults.keepDown(old, random.between(2000, 12_000));
      this.#add("replaced a dead node", wish);
    } else this.#add(old.isLeader ? "replaced the leader" : "replaced a follower", wish);
  }

  /** `inPlaceOf`: the machine whose addresses the new one gets. */
  #add(kind: string, wish: JoinWish, inPlaceOf?: SimulatedMachine): void {
    const { machines, monitor, network, scheduler } = this.#cluster;
    const random = this.#random;
    const id = newNames[this.#added.length]!;
    const address = inPlaceOf?.options.address ?? `http://10.0.2.${1 + this.#added.length}:8000`;
    const drift = { rate: random.between(0.98, 1.02), offsetMs: random.between(-10_000, 10_000) };
    const options = {
      ...random.pick(machines).options,
      id,
      address,
      advertise: random.chance(0.3) ? address : null,
      clock: new MachineClock(scheduler, drift),
      random: random.fork(id),
    };
    const machine = new SimulatedMachine(options, this.#cluster);
    machine.joins = { via: random.pick(this.#livingVoters()), wish };
    monitor.logs.add(id);
    monitor.does(id, "joins", { via: machine.joins.via.id, address, ...wish });
    if (inPlaceOf === undefined) network.add(machine, [address]);
    else {
      network.replace(inPlaceOf, machine);
      monitor.hasReusedAddress = true;
    }
    machines.push(machine);
    this.#added.push(machine);
    this.#kinds.set(id, kind);
    this.#faults.supervise(machine);
    machine.start();
  }

  #lookLater(): void {
    const { scheduler, counts } = this.#cluster;
    scheduler.after(lookEveryMs, () => {
      for (const machine of this.#added) {
        const kind = this.#kinds.get(machine.id);
        if (kind !== undefined && this.#hasArrived(machine)) {
          counts.add(`members: ${kind}`);
          this.#kinds.delete(machine.id);
        }
        if (this.#cluster.faultsHaveEnded && this.waitsForLevel()) this.#giveUp(machine);
        else this.#correct(machine);
      }
      this.#redirectFounders();
      this.#lookLater();
    });
  }

  /** A founder that has got no entry before all others went knows no address of its cluster. It is started with `--join`. */
  #redirectFounders(): void {
    const voters = this.#livingVoters();
    const founders = voters.filter((one) => !this.#added.includes(one));
    if (founders.some(({ id }) => this.#cluster.monitor.logs.of(id).durable.log.length > 0)) return;
    const via = voters.find((one) => !founders.includes(one));
    for (const machine of founders) {
      if (via === undefined || machine.node === null || machine.joins?.via === via) continue;
      machine.joins = { via, wish: {} };
      machine.restart();
    }
  }

  /** A leader waits ten minutes for a lost voter before it raises the level (docs/upgrading.md). No run is so long. */
  waitsForLevel(): boolean {
    const level = this.#cluster.monitor.logs.committedConfiguration?.level;
    return level === undefined && this.#those("voter").some(({ hasLostDisk }) => hasLostDisk);
  }

  #giveUp(machine: SimulatedMachine): void {
    if (machine.hasLostDisk) return;
    this.#cluster.counts.add("members: joins given up at the first level");
    machine.loseDisk();
  }

  /** Starts a new node with another command line, if it still needs a member named there that has gone. */
  #correct(machine: SimulatedMachine): void {
    const { monitor } = this.#cluster;
    const { id, joins } = machine;
    const voters = this.#livingVoters();
    const role = this.#roleOf(id);
    if (joins === null || machine.node === null || voters.length === 0 || role === "removed") return;
    if (role !== null && monitor.logs.of(id).durable.clusterId !== null) return;
    const { via, wish } = joins;
    const isTooLate =
      role === null && wish.replaces !== undefined && this.#roleOf(wish.replaces) === "removed";
    if (!isTooLate && voters.some((one) => one === via)) return;
    if (isTooLate) this.#kinds.set(id, "joined as a voter");
    machine.joins = { via: this.#random.pick(voters), wish: isTooLate ? {} : wish };
    monitor.does(id, "joins", { via: machine.joins.via.id, ...machine.joins.wish });
    machine.restart();
  }
}
