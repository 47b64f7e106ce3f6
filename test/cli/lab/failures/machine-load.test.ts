import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { MachineLoad } from "../../../../cli/lab/failures/machine-load.ts";

test.for([
  { stretch: 1.5, pauseMs: 0, isBusy: false, isStarved: false },
  { stretch: 3, pauseMs: 0, isBusy: true, isStarved: false },
  { stretch: 8, pauseMs: 0, isBusy: true, isStarved: true },
  { stretch: 1, pauseMs: 600, isBusy: true, isStarved: false },
  { stretch: 1, pauseMs: 60_000, isBusy: true, isStarved: true },
])(
  "a machine slowed by a factor of $stretch after a pause of $pauseMs ms is busy: $isBusy, overloaded: $isStarved",
  async ({ stretch, pauseMs, isBusy, isStarved }) => {
    vi.useFakeTimers({ toFake: ["Date", "setInterval", "clearInterval"] });
    const cpuUsage = vi.spyOn(process, "cpuUsage").mockImplementation((before) => {
      if (before) vi.setSystemTime(Date.now() + 15 * stretch);
      return { user: 15_000, system: 0 };
    });
    onTestFinished(() => {
      vi.useRealTimers();
      cpuUsage.mockRestore();
    });
    const [load, since] = [new MachineLoad(), Date.now()];
    vi.setSystemTime(since + pauseMs);
    for (let probe = 0; probe < 5; probe++) {
      vi.advanceTimersByTime(1000);
      await nextTurn();
    }
    load.close();
    expect([load.wasBusy(since), load.wasStarved(since)]).toEqual([isBusy, isStarved]);
    expect([load.wasBusy(Date.now() + 1), load.wasStarved(Date.now() + 1)]).toEqual([false, false]);
  },
);
