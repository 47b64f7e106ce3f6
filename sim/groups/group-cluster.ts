import { MEMBER_IDS } from "../../shared/groups/defaults.ts";
import { defaultTimings } from "../../shared/replica/defaults.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import { MachineClock } from "../cluster/machine-clock.ts";
import { SimulatedNetwork } from "../cluster/network.ts";
import { Scheduler } from "../cluster/scheduler.ts";
import { SimulatedDurableObject } from "../cluster/simulated-durable-object.ts";
import { Counts } from "../counts.ts";
import { Monitor } from "../invariants/monitor.ts";
import type { Random } from "../random.ts";
import type { SimulationOptions } from "../simulate.ts";
import { bootstrapConfiguration } from "./bootstrap.ts";
import type { Registers } from "./registers.ts";

export type GroupOptions = Pick<SimulationOptions, "trace" | "watched" | "alarm">;

const addressOf = (id: string) => `http://${id.toLowerCase()}.example:8000`;

/** Creates a Raft group of three Durable Objects that have no tables yet, and attaches the simulator's invariant checks. */
export function createGroup(
  random: Random,
  registers: Registers,
  { trace, watched, alarm }: GroupOptions,
): SimulatedCluster {
  const scheduler = new Scheduler(256);
  const counts = new Counts();
  const network = new SimulatedNetwork(scheduler, random.fork("network"), counts, {
    minDelayMs: 0.5,
    maxDelayMs: random.pick([2, 10, 40]),
    lossRate: random.pick([0, 0.02]),
    duplicateRate: 0,
    longDelayRate: random.pick([0, 0.02]),
    longDelayMs: 1000,
  });
  network.deliversOnce = true;
  const monitor = new Monitor(MEMBER_IDS, { now: () => scheduler.now, counts, trace, watched });
  const cluster: SimulatedCluster = {
    ...{ scheduler, network, monitor, counts },
    ...{ recordings: null, faultsHaveEnded: false, machines: [] },
  };
  const quiesceAfterMs = random.pick([5, 150]);
  for (const id of MEMBER_IDS) {
    const peers = MEMBER_IDS.filter((other) => other !== id);
    const member = new SimulatedDurableObject(
      {
        id,
        address: addressOf(id),
        advertise: addressOf(id),
        peers: peers.map((peer) => ({ id: peer, address: addressOf(peer) })),
        runsAsDurableObject: true,
        start: { type: "group", configuration: bootstrapConfiguration(addressOf) },
        dropsCachesWhenQuiesced: true,
        timings: defaultTimings,
        limits: { quiesceAfterMs },
        electionPriority: id === "A" ? "normal" : "low",
        clock: new MachineClock(scheduler, {
          rate: random.between(0.98, 1.02),
          offsetMs: random.between(-500, 500),
        }),
        maxSyncMs: random.pick([2, 2, 30]),
        createStateMachine: registers.create,
        dump: (machine) => JSON.stringify(registers.read(machine)),
        ...(alarm && { alarm }),
        random: random.fork(`machine ${id}`),
      },
      cluster,
    );
    network.add(member, [addressOf(id)]);
    cluster.machines.push(member);
    member.start();
  }
  return cluster;
}
