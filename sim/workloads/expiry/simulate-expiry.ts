import type { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import { Random } from "../../random.ts";
import type { ScenarioReport, SimulationOptions } from "../../simulate.ts";
import { simulateScenario } from "../../simulate.ts";
import { ExpiryScenario } from "./expiry-scenario.ts";

const PROCESSES = "on processes";
const OBJECTS = "on Durable Objects";
const SHARE_OF_OBJECTS = 0.4;
const SHARE_OF_MEMBER_CHANGES = 0.3;

/** The events that must occur in these runs, counted apart from those of the seed's other simulations. */
const REQUIRED = [
  PROCESSES,
  OBJECTS,
  "keys expired",
  "keys expired under a later leader",
  "keys expired without the last leader",
  "expiries overtaken by a put",
  "expiries removed by a put",
  "expiries moved by a put",
  "expiring keys deleted by a client",
  "leader's clock ahead and back",
  "TTLs set while the log's time was ahead",
  "fault: clock step",
  "fault: crash of all",
  "steps of shortening a log",
  "snapshots taken in",
  "objects: clock steps forward",
  "objects: clock steps back",
  "objects: evicted while quiet",
];

const inExpiryRuns = (what: string): string => `expiry: ${what.replace("objects: ", "")}`;

export const mustOccurWithExpiry: readonly string[] = REQUIRED.map(inExpiryRuns);

/** Simulates a store whose clients put keys that expire, under all faults. */
export async function simulateExpiry(
  seed: number,
  createStore: () => KeyValueStore,
  given: Pick<SimulationOptions, "trace" | "watched">,
): Promise<ScenarioReport> {
  const random = new Random(seed, "expiry");
  // One seed in five has an expiry run, and in every other of those the leader's clock goes ahead and back.
  const clockFaults = seed % 10 === 5 ? new Random(seed, "leader's clock") : null;
  const scenario = new ExpiryScenario(random.fork("scenario"), clockFaults);
  const options = {
    ...given,
    // Derive a new seed, so that the faults differ from those of the seed's other clusters.
    seed: random.uint32() >>> 1,
    objects: random.chance(SHARE_OF_OBJECTS),
    memberChanges: random.chance(SHARE_OF_MEMBER_CHANGES),
    faultRate: random.pick([0.3, 0.6, 1]),
  };
  const report = await simulateScenario(createStore, scenario.clients, options, scenario);
  report.counts.add(options.objects ? OBJECTS : PROCESSES);
  const counts = report.counts.select(REQUIRED, inExpiryRuns);
  return { ...report, seed, counts };
}
