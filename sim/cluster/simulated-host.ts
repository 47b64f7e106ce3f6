import type { Host, Timer } from "../../shared/replica/ports.ts";
import { DurableObjectClock } from "../../worker/platform/clock.ts";
import type { MachineObserver } from "../invariants/monitor.ts";
import { PaceInvariant } from "../invariants/pace.ts";
import type { Random } from "../random.ts";
import type { MachineClock } from "./machine-clock.ts";
import type { Endpoint } from "./network.ts";
import type { SimulatedProcess } from "./simulated-process.ts";
import { createSimulatedTransport } from "./simulated-transport.ts";
import type { World } from "./world.ts";

interface Surroundings extends Pick<World, "scheduler" | "network" | "counts"> {
  readonly observer: Pick<MachineObserver, "report" | "leaves">;
}

/**
 * Creates a node's host on virtual time and a simulated network. If `pipelines` is true, RPCs are pipelined over ordered
 * connections, as in a Node process.
 */
export function createSimulatedHost(
  machine: Endpoint,
  clock: MachineClock,
  process: Pick<SimulatedProcess, "clock" | "deliver" | "later" | "createTimer">,
  surroundings: Surroundings,
  random: Random,
  pipelines: boolean,
): Host {
  const { scheduler, observer } = surroundings;
  const pace = new PaceInvariant(machine.id, observer.report);
  const lateTimer = process.createTimer((at) => {
    const delay = Math.max(0, clock.trueMs(at - process.clock.now())) + random.between(0.01, 1);
    return scheduler.now + delay;
  });
  // Timers fire late, never early. Check the time again, because a Durable Object's clock may have stopped meanwhile.
  const arm = (at: number, wake: () => void): void =>
    lateTimer.set(at, () => (process.clock.now() < at ? arm(at, wake) : wake()));
  const timer: Timer = {
    set(at, wake) {
      pace.timer(at, process.clock.now());
      arm(at, wake);
    },
    clear: lateTimer.clear,
  };
  return {
    clock: process.clock,
    timer: process.clock instanceof DurableObjectClock ? process.clock.tickingWith(timer) : timer,
    transport: createSimulatedTransport(machine, clock, process, surroundings, pipelines),
    // Let each turn of the node's loop take some virtual time. A node that spins then shows up as too many turns per
    // millisecond, instead of freezing virtual time.
    defer(task) {
      pace.turn(scheduler.now);
      process.later(random.between(0.01, 0.1), task);
    },
    random32: () => random.uint32(),
  };
}
