import type { Host } from "../../shared/node/ports.ts";
import { TransportError } from "../../shared/node/ports.ts";
import type { Witness } from "../invariants/monitor.ts";
import { PaceInvariant } from "../invariants/pace.ts";
import type { Random } from "../random.ts";
import type { MachineClock } from "./machine-clock.ts";
import type { Endpoint } from "./network.ts";
import type { SimulatedProcess } from "./simulated-process.ts";
import type { World } from "./world.ts";

interface Surroundings extends Pick<World, "scheduler" | "network"> {
  readonly witness: Pick<Witness, "report" | "leaves">;
}

/** The ports of a node, on virtual time and a simulated network. */
export function createSimulatedHost(
  machine: Endpoint,
  clock: MachineClock,
  process: Pick<SimulatedProcess, "clock" | "deliver" | "later">,
  { scheduler, network, witness }: Surroundings,
  random: Random,
): Host {
  /** Rises with every use of the timer, so that an earlier setting has no effect. */
  let setting = 0;
  const pace = new PaceInvariant(machine.id, witness.report);
  return {
    clock: process.clock,
    timer: {
      set(at, wake) {
        const mine = ++setting;
        pace.timer(at, process.clock.now());
        if (at === Number.POSITIVE_INFINITY) return;
        const delay = Math.max(0, clock.trueMs(at - process.clock.now()));
        // Timers are late, never early.
        process.later(delay + random.between(0.01, 1), () => {
          if (setting === mine) wake();
        });
      },
      clear() {
        setting++;
      },
    },
    transport: {
      // Half of the nodes get packed exchanges, the others JSON, so that every run has both.
      carriesBytes: (address) => (network.at(address)?.id.charCodeAt(0) ?? 0) % 2 === 0,
      post(address, body, timeoutMs) {
        const to = network.at(address);
        if (to !== undefined) witness.leaves(machine.id, to.id, body);
        return new Promise((resolve, reject) => {
          // Nearly every timeout comes after the reply, and an error is costly to make.
          let isAnswered = false;
          const fail = (failure: "refused" | "broken" | "timeout") =>
            process.deliver(
              () => isAnswered || reject(new TransportError(failure, `${address}: ${failure}`)),
            );
          scheduler.after(clock.trueMs(timeoutMs), () => fail("timeout"));
          network.post(machine, address, body, {
            replied: (reply) =>
              process.deliver(() => {
                isAnswered = true;
                resolve(reply);
              }),
            failed: fail,
          });
        });
      },
    },
    // A turn takes virtual time, so that a busy loop is detected.
    defer(task) {
      pace.turn(scheduler.now);
      process.later(random.between(0.01, 0.1), task);
    },
    random32: () => random.uint32(),
  };
}
