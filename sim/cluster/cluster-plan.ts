import type { RaftLimits } from "../../shared/raft/core.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import { defaultTimings, labTimings } from "../../shared/replica/defaults.ts";
import type { ListedPeer } from "../../shared/replica/options.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { Random } from "../random.ts";
import type { MachineOptions } from "./machine.ts";
import { MachineClock } from "./machine-clock.ts";
import type { NetworkProfile } from "./network.ts";
import type { Scheduler } from "./scheduler.ts";

interface PlannedMachine<Machine extends StateMachine> {
  readonly options: Omit<MachineOptions<Machine>, "electionPriority">;
  /** All URLs at which the machine can be reached. */
  readonly addresses: readonly string[];
  /** The virtual time of the machine's first start. If null, the machine starts after fault injection has ended, or never. */
  readonly startsAt: number | null;
}

export interface ClusterPlan<Machine extends StateMachine> {
  readonly machines: readonly PlannedMachine<Machine>[];
  readonly network: NetworkProfile;
  /** Whether the machine whose `startsAt` is null starts after the faults have ended. */
  readonly latecomerComes: boolean;
}

const names: readonly NodeId[] = ["A", "B", "C", "D", "E"];

/** Generates a random cluster plan: the number of nodes, and their timings, clocks, disks, peer lists and first start times. */
export function drawCluster<Machine extends StateMachine>(
  random: Random,
  scheduler: Scheduler,
  behaviour: Pick<MachineOptions<Machine>, "createStateMachine" | "dump" | "alarm">,
): ClusterPlan<Machine> {
  const size = random.chance(0.08) ? 1 : random.chance(0.65) ? 3 : 5;
  const ids = names.slice(0, size);
  const timings = random.chance(0.5)
    ? [defaultTimings]
    : random.chance(0.5)
      ? [labTimings]
      : [defaultTimings, labTimings];
  const limits = drawLimits(random);
  // In some runs, clocks are up to 30% fast or slow. Hardware clocks are far more accurate, but the clock of a virtual
  // machine that is starved of processor time is not.
  const drift = random.chance(0.3) ? 0.3 : 0.02;
  const slowDisks = random.pick([0, 0, 0.4, 0.8]);
  const away = size > 1 && random.chance(0.15) ? random.pick(ids) : null;
  const together = random.chance(0.5);
  const machines = ids.map((id): PlannedMachine<Machine> => {
    const addresses = addressesOf(id);
    const [address] = addresses;
    const options: PlannedMachine<Machine>["options"] = {
      ...behaviour,
      id,
      address,
      peers: drawPeers(random, ids, id),
      advertise: random.chance(0.3) ? address : null,
      timings: random.pick(timings),
      limits,
      clock: new MachineClock(scheduler, {
        rate: random.between(1 - drift, 1 + drift),
        offsetMs: random.between(-10_000, 10_000),
      }),
      maxSyncMs: random.chance(slowDisks) ? random.between(5, 60) : 2,
      random: random.fork(`machine ${id}`),
    };
    const startsAt = id === away ? null : together ? random.between(0, 20) : random.between(0, 3000);
    return { options, addresses, startsAt };
  });
  return { machines, network: drawNetwork(random), latecomerComes: random.chance(0.5) };
}

/** Converts a plan to Durable Objects. Each has one address, and lists all its peers with their ids. */
export function asDurableObjects<Machine extends StateMachine>(
  plan: ClusterPlan<Machine>,
): ClusterPlan<Machine> {
  const all = plan.machines.map(({ options: { id, address } }) => ({ id, address }));
  const machines = plan.machines.map(({ options, startsAt }) => {
    const { id, address } = options;
    const peers = all.filter((peer) => peer.id !== id);
    return {
      options: { ...options, peers, advertise: address, runsAsDurableObject: true },
      addresses: [address],
      startsAt,
    };
  });
  return { ...plan, machines };
}

function addressesOf(id: NodeId): readonly [byNumber: string, byName: string] {
  return [`http://10.0.0.${1 + names.indexOf(id)}:8000`, `http://${id.toLowerCase()}.example:8000`];
}

/**
 * Generates a node's peer list in a random style: with or without ids, with either address of each peer, and with or without
 * the node itself.
 */
function drawPeers(random: Random, ids: readonly NodeId[], self: NodeId): ListedPeer[] {
  const withIds = random.chance(0.4);
  const withSelf = random.chance(0.2);
  return random
    .shuffle(ids.filter((id) => id !== self || (withSelf && ids.length > 1)))
    .map((id) => ({ address: random.pick(addressesOf(id)), id: withIds ? id : null }));
}

function drawNetwork(random: Random): NetworkProfile {
  // Give a fifth of the clusters the latency of links between data centres. Nodes pipeline their RPCs on such slow links, so
  // these runs test pipelining.
  const spread = random.between(0, 1);
  const minDelayMs = spread < 0.8 ? 0.05 + 2.4 * spread : 2 + 50 * (spread - 0.8);
  return {
    minDelayMs,
    maxDelayMs: minDelayMs + random.between(0.1, random.chance(0.2) ? 30 : 3),
    lossRate: random.chance(0.5) ? random.between(0, 0.03) : 0,
    duplicateRate: random.chance(0.5) ? random.between(0, 0.1) : 0,
    longDelayRate: random.chance(0.5) ? random.between(0, 0.02) : 0,
    longDelayMs: random.between(50, 1000),
  };
}

/**
 * Picks a node's Raft limits at random. Most nodes get the defaults. Some get small limits, because the simulated load never
 * reaches the defaults.
 */
function drawLimits(random: Random): Partial<RaftLimits> {
  if (random.chance(0.6)) return {};
  const limits: { -readonly [Name in keyof RaftLimits]?: number } = {
    maxMessageEntries: random.chance(0.5) ? 1 : random.int(2, 8),
    maxInflightMessages: random.int(1, 4),
    maxMessageBytes: random.int(80, 2000),
    maxInflightBytes: random.int(200, 5000),
  };
  if (random.chance(0.3)) limits.maxUncommittedBytes = random.int(300, 3000);
  return limits;
}
