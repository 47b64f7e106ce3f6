import type { Clock } from "../shared/node/ports.ts";

/**
 * A monotonic clock, made from one that may step back. The platform corrects `Date.now()` now and then, and in
 * production it stands still while code runs: it shows the time of the last event. After a step back the difference is
 * added from then on. A step ahead only makes deadlines come early, which is safe for elections and reads.
 */
export function monotonicClock(wallTime: () => number): Clock {
  let last = wallTime();
  let offset = 0;
  return {
    now() {
      const time = wallTime();
      if (time < last) offset += last - time;
      last = time;
      return time + offset;
    },
    wallTime,
  };
}
