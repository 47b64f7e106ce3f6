import { Counts } from "../counts.ts";
import { simulateGroup } from "../groups/simulate-group.ts";
import { Random } from "../random.ts";
import type { ScenarioReport, SimulationOptions } from "../simulate.ts";
import { simulateScenario } from "../simulate.ts";
import { registerClients } from "./object-clients.ts";
import { ALARM_FAULTS, ObjectScenario } from "./object-scenario.ts";

const GROUP = "in a group";
const PROCESSES = "on processes";
const OBJECTS = "in a cluster of objects";
/**
 * The kinds of host, which the seeds use in rotation. A cluster of Durable Objects appears only once, because it takes the
 * longest to simulate.
 */
const HOSTS = [GROUP, PROCESSES, GROUP, OBJECTS, GROUP, PROCESSES, GROUP, GROUP];
const SHARE_OF_MEMBER_CHANGES = 0.25;

/**
 * The events that must occur in a run of many seeds. They are counted separately from the events of the same seed's other
 * simulations.
 */
const REQUIRED = [
  ...new Set(HOSTS),
  "changes",
  "changes of several pieces",
  "changes of the alarm alone",
  "handlers that threw unlucky",
  "handlers that threw command-failed",
  "deployments",
  "rollbacks",
  "conversions",
  "alarms",
  ...ALARM_FAULTS.map((fault) => `alarms that ${fault}`),
  "alarms without the last leader",
  "deletions",
  "reads of blank members",
  "snapshots taken in",
  "truncations",
  "objects: resumed terms",
  "objects: evicted while quiet",
];
/** Events that are too rare for the coverage check to require, because a hundred seeds include only twenty `defineObject` runs. */
const RARE = ["changes cut short", "program-too-old", "older-members"];

export const inObjectRuns = (what: string): string => `defineObject: ${what.replace("objects: ", "")}`;

export const mustOccurWithObjects: readonly string[] = REQUIRED.map(inObjectRuns);

/** Simulates the `defineObject` program of programs.ts on one kind of host, with injected faults and rolling deployments. */
export async function simulateObject(
  seed: number,
  given: Pick<SimulationOptions, "trace" | "watched">,
): Promise<ScenarioReport> {
  const random = new Random(seed, "defineObject");
  const host = HOSTS[seed % HOSTS.length]!;
  const scenario = new ObjectScenario(random.fork("scenario"));
  const { registers, alarm } = scenario;
  const options = { ...given, alarm };
  // Derive a new seed, so that the faults differ from those of the seed's other clusters.
  const own = random.uint32() >>> 1;
  const report =
    host === GROUP
      ? await simulateGroup(own, options, scenario)
      : await simulateScenario(
          registers.create,
          registerClients(random.int(2, 4), registers),
          {
            ...options,
            seed: own,
            objects: host === OBJECTS,
            memberChanges: random.chance(SHARE_OF_MEMBER_CHANGES),
            faultRate: random.pick([0.3, 0.6, 1]),
          },
          scenario,
        );
  report.counts.add(host);
  const counts = new Counts();
  for (const what of [...REQUIRED, ...RARE])
    for (let n = report.counts.get(what); n > 0; n--) counts.add(inObjectRuns(what));
  return { ...report, seed, counts };
}
