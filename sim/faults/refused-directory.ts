import { CrashingStorage } from "../cluster/crashing-storage.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import { SimulatedMachine } from "../cluster/machine.ts";
import type { Cut } from "../cluster/network.ts";
import { duringFaults } from "../cluster/world.ts";
import { RefusedObserver } from "../invariants/refused-observer.ts";
import type { Random } from "../random.ts";
import type { Faults } from "./faults.ts";
import { isolated } from "./partitions.ts";

export const refusedKinds = ["wiped disk", "restored copy", "clone"] as const;
type RefusedKind = (typeof refusedKinds)[number];

const copiedAtMs = { low: 300, high: 5000 };
const keptMs = { low: 300, high: 5000 };
const meanAfterBootstrapMs = [0.5, 5, 40];
const pollMs = 10;
const joinedPollMs = 0.5;
/**
 * A node with a wiped or copied data directory must learn within this time that its peers refuse it, provided that all peers
 * are reachable.
 */
const refusedWithinMs = 10_000;
/**
 * An idle period cuts off quiesced nodes even while other faults are held, and a long one can hide all peers from the
 * impostor. So such partitions are healed during this last part of `refusedWithinMs`.
 */
const reachableForMs = 5000;
/** After this time without injected faults, every member has recorded the current incarnation of every other member. */
const recordedWithinMs = 3000;
const meanLifeMs = 2000;
const meanReadGapMs = 300;

/**
 * Starts an impostor: a node with a member's id, but with a data directory that the other members must refuse:
 *
 * - wiped disk: the machine restarts with an empty disk;
 * - restored copy: the machine restarts with a copy that was made before its last start;
 * - clone: such a copy runs at another address, while the original is running.
 *
 * The impostor must learn that it is refused. It must never vote, lead, acknowledge or serve, even after later faults, and
 * the cluster must keep working.
 *
 * Only a member that knows the original's last incarnation can detect the impostor. So the impostor first starts while all
 * other nodes are reachable. The exception is a restored copy after a power failure, which the followers must detect without
 * the leader.
 *
 * Returns a function that says whether the impostor has learned of its refusal.
 */
export function refuseDirectory(
  kind: RefusedKind,
  random: Random,
  cluster: SimulatedCluster,
  faults: Faults,
): () => boolean {
  const { machines, scheduler, network, monitor, counts } = cluster;
  const original = random.pick(machines);
  let knowsRefusal = false;
  let leaderCut: Cut | null = null;
  const begin = kind === "wiped disk" ? () => replaceWhenCalm(0, () => new CrashingStorage()) : copy;
  if (kind === "wiped disk" && random.chance(0.5)) {
    faults.hold();
    const afterMs = random.exponential(random.pick(meanAfterBootstrapMs));
    const wipe = () => replace(new CrashingStorage(), "while founding");
    monitor.onBootstrap.push(() => when(hasJoined, joinedPollMs, () => scheduler.after(afterMs, wipe)));
  } else scheduler.at(random.between(copiedAtMs.low, copiedAtMs.high), begin);
  return () => knowsRefusal;

  function copy(): void {
    original.crash(false);
    const copied = original.disk.copy();
    const lastIndex = monitor.logs.of(original.id).durable.log.length;
    scheduler.after(random.between(1, 300), () => original.start());
    scheduler.after(random.between(keptMs.low, keptMs.high), () => replaceWhenCalm(lastIndex, () => copied));
  }

  function replaceWhenCalm(index: number, disk: () => CrashingStorage): void {
    const now = () => replace(disk(), "later");
    const later = () =>
      when(
        () => isCalm(index),
        pollMs,
        () => replaceWithoutLeader(disk()),
      );
    const hasPowerFailure = kind === "restored copy" && random.chance(0.5);
    when(() => isCalm(index), pollMs, hasPowerFailure ? () => scheduler.after(recordedWithinMs, later) : now);
  }

  /**
   * Swaps in the copied disk as after a power failure: the leader is cut off, unless it gets the copy itself, and the
   * followers restart. The followers must then detect the copy from what they have stored about its member, because their
   * memory is lost.
   */
  function replaceWithoutLeader(disk: CrashingStorage): void {
    const leader = machines.find(({ isLeader }) => isLeader)!;
    const followers = machines.filter((one) => one.process !== null && one !== leader && one !== original);
    if (followers.length > 0) {
      const cut = isolated(leader.id);
      leaderCut = cut;
      const heal = () => {
        if (knowsRefusal || cluster.faultsHaveEnded) network.cuts.delete(cut);
        else scheduler.after(pollMs, heal);
      };
      if (leader !== original) network.cuts.add(cut);
      heal();
      for (const follower of followers) follower.restart();
    }
    replace(disk, "after a power failure");
  }

  /** Calls `then` as soon as `holds` returns true, unless the faults end first. */
  function when(holds: () => boolean, everyMs: number, then: () => void): void {
    if (cluster.faultsHaveEnded) return;
    if (holds()) then();
    else scheduler.after(everyMs, () => when(holds, everyMs, then));
  }

  /**
   * Whether a majority of machines, not counting `original`, has stored `original` as a member. Until then, a new data
   * directory may legitimately claim its voter slot.
   */
  function hasJoined(): boolean {
    const knowing = machines.filter((machine) => {
      const raft = machine === original ? undefined : machine.node?.status(0).raft;
      if (raft === undefined || raft.lastIndex === 0 || raft.durableIndex < raft.lastIndex) return false;
      return raft.peers.some(({ id }) => id === original.id);
    });
    return original.node !== null && knowing.length > machines.length / 2;
  }

  /**
   * Suspends fault injection. Returns whether all nodes follow one leader, and the commit index of the machine `original` is
   * above `index`.
   */
  function isCalm(index: number): boolean {
    faults.hold();
    const all = machines.filter(({ process }) => process !== null).map(({ node }) => node?.status(0));
    const leader = all.find((status) => status?.state === "Leader");
    return (
      leader !== undefined &&
      hasJoined() &&
      all.every((status) => status?.leader === leader.node && status.term === leader.term) &&
      (original.node?.status(0).raft.commitIndex ?? 0) > index
    );
  }

  function replace(disk: CrashingStorage, moment: string): void {
    const observer = new RefusedObserver(monitor);
    const isClone = kind === "clone";
    const address = isClone ? "http://10.0.1.1:8000" : original.options.address;
    const options = {
      ...original.options,
      address,
      advertise: original.options.advertise === null ? null : address,
      random: random.fork("machine"),
    };
    const machine = new SimulatedMachine(options, { ...cluster, recordings: null }, observer, disk);
    monitor.does(original.id, `fault: ${kind}`);
    counts.add(`fault: ${kind}, ${moment}`);
    monitor.refusedId = original.id;
    if (isClone) network.add(machine, [address]);
    else {
      original.loseDisk();
      network.replace(original, machine);
    }
    machine.onExit = () => scheduler.after(random.between(10, 1000), () => machine.start());
    const startsAfterMs = random.between(1, random.pick([30, 1500]));
    scheduler.after(startsAfterMs, () => machine.start());
    awaitRefusal(machine, observer, scheduler.now + startsAfterMs + refusedWithinMs);
    readLater(machine);
  }

  function awaitRefusal(machine: SimulatedMachine, observer: RefusedObserver, until: number): void {
    if (observer.knowsRefusal) {
      knowsRefusal = true;
      faults.release();
      duringFaults(cluster, random, meanLifeMs, () => {
        if (machine.process !== null) machine.crash(random.chance(0.5));
        else machine.start();
      });
    } else if (scheduler.now > until) {
      monitor.report("refused-directory-stays-out", `${machine.id} was not told that it is refused`);
    } else {
      if (scheduler.now > until - reachableForMs)
        for (const cut of network.cuts) if (cut !== leaderCut) network.cuts.delete(cut);
      scheduler.after(pollMs, () => awaitRefusal(machine, observer, until));
    }
  }

  function readLater(machine: SimulatedMachine): void {
    scheduler.after(random.exponential(meanReadGapMs), () => {
      machine.node?.read({ timeoutMs: 500, forward: true }).then(
        () => monitor.report("refused-directory-stays-out", `${machine.id} serves from a refused directory`),
        () => {},
      );
      readLater(machine);
    });
  }
}
