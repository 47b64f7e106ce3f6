import type { GroupHost } from "../../shared/groups/host.ts";
import type { MachineClock } from "../cluster/machine-clock.ts";
import type { Scheduler } from "../cluster/scheduler.ts";

/**
 * Creates the clock, timeouts and id generator of a simulated Cloudflare Worker or group member, on virtual time. Generated
 * ids begin with `name`.
 */
export function simulatedGroupHost(scheduler: Scheduler, clock: MachineClock, name = ""): GroupHost {
  const { wallTime } = clock.ofProcess();
  let ids = 0;
  return {
    wallTime,
    withTimeout: (limitMs, work) =>
      Promise.race([
        work,
        new Promise<undefined>((resolve) => scheduler.after(limitMs, () => resolve(undefined))),
      ]),
    randomId: () => `${name}-${++ids}`,
  };
}
