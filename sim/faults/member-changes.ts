import { RaftLiteError } from "../../shared/errors.ts";
import type { JoinOptions } from "../../shared/peers/wire/exchange.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import { pickMachine } from "../cluster/machine.ts";
import { MachineClock } from "../cluster/machine-clock.ts";
import { nodeIdOf } from "../cluster/machine-names.ts";
import { createMachine } from "../cluster/simulated-durable-object.ts";
import { duringFaults } from "../cluster/world.ts";
import { roleIn } from "../invariants/members.ts";
import { Random } from "../random.ts";
import { AddressChanges } from "./address-changes.ts";
import type { Faults } from "./faults.ts";

const newNames: readonly NodeId[] = ["F", "G", "H", "I", "J", "K"];
/** At this cluster size a node is added only as a replacement. */
const maxNodes = 6;
const meanGapsMs = [500, 2000, 4000];
const maxRemovalMs = 2000;
const leaderProbability = 0.3;
const pollEveryMs = 500;
/** Mean delays from a configuration change to a fault. They are so short that the entry may not be committed yet. */
const meanUntilFaultMs = [0.2, 3, 30];

interface JoinPlan {
  readonly id?: string;
  readonly old?: SimulatedMachine;
  readonly inPlace?: boolean;
}

/**
 * An operator who adds, replaces and removes members during the other faults, without waiting for one change to end
 * before the next.
 *
 * The guarantee: all invariants hold, and after the faults every join and replacement completes by itself. The operator
 * restarts a node only if its command line names a member that is gone. Removed nodes keep running until they learn of
 * their removal.
 */
export class MemberChanges {
  readonly addresses: AddressChanges;
  readonly #cluster: SimulatedCluster;
  readonly #faults: Faults;
  readonly #random: Random;
  readonly #added: SimulatedMachine[] = [];
  /** Members whose removal was requested and may still be carried out. */
  readonly #leaving: NodeId[] = [];
  /** For each new node, the names of the coverage counters to increment once it has joined, such as "joined as a voter". */
  readonly #kinds = new Map<NodeId, readonly string[]>();
  /** For each new machine, the machine that it was started to replace. */
  readonly #replaced = new Map<NodeId, SimulatedMachine>();
  /**
   * The machines that the cluster may remove; removing any other machine is a violation. Requests name a node id, so one
   * request can put several machines with that id into this set.
   */
  readonly #mayGo = new Set<NodeId>();

  constructor(seed: number, cluster: SimulatedCluster, faults: Faults) {
    this.#cluster = cluster;
    this.#faults = faults;
    this.#random = new Random(seed, "member changes");
    this.addresses = new AddressChanges(seed, cluster);
  }

  /** Starts requesting membership changes. None is requested while `mayChange` returns false. */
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
    this.#pollLater();
  }

  /** The nodes whose join or removal is not complete yet. */
  get unfinished(): NodeId[] {
    return [...this.#arriving(), ...this.#leaving];
  }

  #arriving(): NodeId[] {
    return this.#added
      .filter((one) => !one.hasLostDisk && this.#roleOf(one.id) !== "removed" && !this.#hasArrived(one))
      .map(({ id }) => id);
  }

  #hasArrived({ id, joins }: SimulatedMachine): boolean {
    const { stays, replaces = nodeIdOf(id) } = joins?.joinOptions ?? {};
    if (this.#roleOf(id) !== (stays ? "learner" : "voter")) return false;
    if (replaces === nodeIdOf(id)) return true;
    // A replacement is complete when the old machine is removed, and the new voter's slot has lost its `replaces` mark. The
    // first condition is not enough: another machine may have reused the old id, and that machine's removal may still be
    // pending.
    const slots = this.#cluster.monitor.logs.committedConfiguration!.slots;
    const isPending = slots.some((slot) => slot.id === id && "replaces" in slot);
    return !isPending && this.#roleOf(this.#replaced.get(id)!.id) === "removed";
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

  /** Whether ids and addresses can be reused. A Durable Object's name is both its id and its address, and is never reused. */
  get #reusesNames(): boolean {
    return !this.#cluster.machines.some(({ options }) => options.runsAsDurableObject);
  }

  #change(): void {
    const random = this.#random;
    const nodes = new Set([...this.#those("voter", "learner").map(({ id }) => id), ...this.#arriving()]).size;
    if (random.chance(nodes > 3 ? 0.4 : 0.1)) this.#remove();
    else if (random.chance(0.1))
      this.addresses.move(pickMachine(this.#livingVoters(), random, leaderProbability));
    else if (this.#added.length === newNames.length) return;
    else if (this.#reusesNames && random.chance(0.3)) this.#return();
    else if (nodes >= maxNodes || random.chance(0.6)) this.#replace();
    else if (random.chance(0.55)) this.#add(["joined as a voter"], {});
    else this.#add(["joined as a learner"], { stays: true });
  }

  #remove(): void {
    const { monitor, counts, scheduler } = this.#cluster;
    const members = this.#those("voter", "learner");
    const { id, isLeader } = pickMachine(members, this.#random, leaderProbability);
    const kind = isLeader ? "the leader" : `a ${this.#roleOf(id)}`;
    const asked = this.#random.pick(members);
    asked.process?.deliver(() => {
      if (this.#cluster.faultsHaveEnded) return;
      monitor.does(asked.id, "is asked to remove", id);
      this.#leaving.push(id);
      this.#allowRemoval(nodeIdOf(id));
      scheduler.after(2 * maxRemovalMs, () => this.#leaving.shift());
      asked.node?.members(nodeIdOf(id), this.#random.int(200, maxRemovalMs)).then(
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
    const old =
      voters.find(({ hasLostDisk }) => hasLostDisk) ?? pickMachine(voters, random, leaderProbability);
    const joinOptions = { replaces: nodeIdOf(old.id) };
    const canBeSpared = !old.hasLostDisk && voters.length >= 3;
    if (canBeSpared && random.chance(0.25)) {
      monitor.does(old.id, "loses its disk");
      old.loseDisk();
    }
    if (old.hasLostDisk) {
      const inPlace = this.#reusesNames && network.at(old.address) === old && random.chance(0.5);
      this.#add([`replaced a lost disk${inPlace ? ", at its address" : ""}`], joinOptions, { old, inPlace });
    } else if (canBeSpared && random.chance(0.3)) {
      this.#faults.keepDown(old, random.between(2000, 12_000));
      this.#add(["replaced a dead node"], joinOptions, { old });
    } else this.#add([old.isLeader ? "replaced the leader" : "replaced a follower"], joinOptions, { old });
  }

  /** Starts a machine that reuses an id: of a member, of a removed member, or of a node that has not joined yet. */
  #return(): void {
    const { machines, monitor, network } = this.#cluster;
    const random = this.#random;
    const newest = machines.filter(
      ({ id }) => !monitor.superseded.has(id) && (this.#roleOf(id) !== null || id !== nodeIdOf(id)),
    );
    const voters = this.#those("voter");
    const lost = voters.find((one) => one.hasLostDisk && newest.includes(one));
    const again = random.chance(0.3) ? newest.findLast(({ id }) => id !== nodeIdOf(id)) : undefined;
    const old = lost ?? again ?? pickMachine(newest, random, leaderProbability);
    const role = this.#roleOf(old.id);
    const others = this.#livingVoters().filter((one) => one !== old);
    if (others.length < (role === "voter" ? Math.max(2, voters.length - 1) : 1) && old !== lost) return;
    if (others.length === 0) return;
    const what = old.isLeader
      ? "the leader"
      : role === "removed"
        ? "a removed one"
        : `a ${role ?? "newcomer"}`;
    // Usually destroy the old machine before its id is reused. Always do so if it has not joined yet, because the simulated
    // operator never runs two joining machines with the same id.
    if (!old.hasLostDisk && (role === null || random.chance(0.75))) {
      monitor.does(old.id, "loses its disk");
      old.loseDisk();
    }
    const inPlace = old.hasLostDisk && network.at(old.address) === old && random.chance(0.6);
    const how = inPlace ? "at its address" : old.hasLostDisk ? "at a new address" : "beside the living one";
    const nodeId = nodeIdOf(old.id);
    const joinOptions = { replaces: nodeId, ...(old.joins?.joinOptions.stays && { stays: true as const }) };
    const id = `${nodeId}${1 + this.#namesakes(nodeId).length}`;
    monitor.superseded.add(old.id);
    const kinds = [how, `for ${what}`, ...(old.id === nodeId ? [] : ["once more"])];
    this.#add(
      kinds.map((kind) => `reused an id, ${kind}`),
      joinOptions,
      { id, old, inPlace },
    );
    if (random.chance(0.25)) this.#faults.keepDown(random.pick(others), random.between(1000, 6000));
  }

  #namesakes(nodeId: NodeId | undefined): SimulatedMachine[] {
    return this.#cluster.machines.filter(({ id }) => nodeIdOf(id) === nodeId);
  }

  /** Adds a machine. `old` is the machine that it replaces. With `inPlace` it takes over the addresses of `old`. */
  #add(
    kinds: string[],
    joinOptions: JoinOptions,
    { id = newNames[this.#added.length]!, old, inPlace }: JoinPlan = {},
  ): void {
    const { machines, monitor, network, scheduler } = this.#cluster;
    const random = this.#random;
    const address = old && inPlace ? old.address : this.addresses.unused();
    const drift = { rate: random.between(0.98, 1.02), offsetMs: random.between(-10_000, 10_000) };
    const options = {
      ...random.pick(machines).options,
      ...(old && { peers: this.addresses.upToDate(old.options.peers) }),
      id,
      address,
      advertise: random.chance(0.3) ? address : null,
      clock: new MachineClock(scheduler, drift),
      random: random.fork(id),
    };
    const machine = createMachine(options, this.#cluster);
    machine.joins = { via: random.pick(this.#livingVoters()).address, joinOptions };
    monitor.logs.add(id);
    monitor.does(id, "joins", { via: machine.joins.via, address, ...joinOptions });
    if (old && inPlace) {
      network.replace(old, machine);
      monitor.hasReusedAddress = true;
    } else network.add(machine, [address]);
    this.#allowRemoval(joinOptions.replaces);
    if (this.#isAskedToGo(nodeIdOf(id))) this.#mayGo.add(id);
    machines.push(machine);
    this.#added.push(machine);
    if (old) this.#replaced.set(id, old);
    this.#kinds.set(id, [...kinds, ...this.addresses.addFaults(machine)]);
    this.#faults.supervise(machine);
    machine.start();
  }

  #allowRemoval(nodeId: NodeId | undefined): void {
    for (const { id } of this.#namesakes(nodeId)) this.#mayGo.add(id);
  }

  /** Whether a removal or replacement of this id was requested and has not begun yet. */
  #isAskedToGo(nodeId: NodeId): boolean {
    const waits = ({ id, joins }: SimulatedMachine) =>
      joins?.joinOptions.replaces === nodeId && this.#roleOf(id) === null;
    return this.#added.some(waits) || this.#leaving.some((id) => nodeIdOf(id) === nodeId);
  }

  #pollLater(): void {
    const { scheduler, monitor } = this.#cluster;
    scheduler.after(pollEveryMs, () => {
      for (const machine of this.#added) {
        if (this.#kinds.has(machine.id) && this.#hasArrived(machine)) this.#onJoined(machine);
        const obstacle = this.#cluster.faultsHaveEnded ? this.#obstacleOf(machine) : null;
        if (obstacle !== null) this.#giveUp(machine, obstacle);
        else this.#correct(machine);
      }
      const unasked = this.#those("removed").find(({ id }) => !this.#mayGo.has(id));
      if (unasked) monitor.report("removal-was-asked", `${unasked.id} is removed, and no request named it`);
      this.#redirectInitialMembers();
      this.#pollLater();
    });
  }

  /**
   * Counts a completed join. A machine that has replaced an initial member sometimes drops `--join`, and uses that member's
   * command line from then on.
   */
  #onJoined(machine: SimulatedMachine): void {
    const { counts, monitor, network } = this.#cluster;
    const { id } = machine;
    for (const kind of this.#kinds.get(id)!) counts.add(`members: ${kind}`);
    this.#kinds.delete(id);
    const [first] = this.#namesakes(nodeIdOf(id));
    const isInPlace = first!.joins === null && network.at(first!.options.address) === machine;
    const knowsIt = roleIn(monitor.logs.of(id).durable.log.at(-1)?.configuration, id) === "voter";
    if (isInPlace && knowsIt && this.#random.chance(0.5)) machine.joins = null;
  }

  /**
   * Restarts a stranded initial member with `--join`. If it got no log entry before all other initial members left, it knows
   * no current member's address.
   */
  #redirectInitialMembers(): void {
    const voters = this.#livingVoters();
    const initialMembers = voters.filter((one) => !this.#added.includes(one));
    if (initialMembers.some(({ id }) => this.#cluster.monitor.logs.hasEntryOfCluster(id))) return;
    const via = voters.find((one) => !initialMembers.includes(one))?.address;
    for (const machine of initialMembers) {
      if (via === undefined || machine.node === null || machine.joins?.via === via) continue;
      machine.joins = { via, joinOptions: {} };
      machine.restart();
    }
  }

  /** Returns a legitimate reason why the machine cannot join, or null if it should be able to join. */
  #obstacleOf({ id }: SimulatedMachine): string | null {
    const voters = this.#those("voter");
    const others = voters.filter((one) => nodeIdOf(one.id) !== nodeIdOf(id));
    const living = others.filter(({ hasLostDisk }) => !hasLostDisk);
    const isNeeded = others.length < voters.length && living.length <= others.length / 2;
    return isNeeded && this.#roleOf(id) === null ? "for the id of a voter that is needed" : null;
  }

  #giveUp(machine: SimulatedMachine, obstacle: string): void {
    if (machine.hasLostDisk) return;
    this.#cluster.counts.add(`members: joins given up ${obstacle}`);
    machine.loseDisk();
  }

  /**
   * Acts as an operator who repairs a stuck join. If a joining node's `--join` or `--replace` flag names a member that is
   * gone, and the node still depends on that member, restarts the node with corrected flags.
   */
  #correct(machine: SimulatedMachine): void {
    const { monitor } = this.#cluster;
    const { id, joins } = machine;
    const voters = this.#livingVoters();
    const role = this.#roleOf(id);
    if (joins === null || machine.node === null || voters.length === 0 || role === "removed") return;
    if (role !== null && monitor.logs.of(id).durable.clusterId !== null) return;
    const { via, joinOptions } = joins;
    const replacesAnother = joinOptions.replaces !== undefined && joinOptions.replaces !== nodeIdOf(id);
    const isTooLate =
      role === null && replacesAnother && this.#roleOf(this.#replaced.get(id)!.id) === "removed";
    if (!isTooLate && voters.some(({ address }) => address === via)) return;
    if (isTooLate) this.#kinds.set(id, ["joined as a voter"]);
    machine.joins = { via: this.#random.pick(voters).address, joinOptions: isTooLate ? {} : joinOptions };
    monitor.does(id, "joins", { via: machine.joins.via, ...machine.joins.joinOptions });
    machine.restart();
  }
}
