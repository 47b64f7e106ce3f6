import { FIRST_CATCH_UP_MS } from "../../worker/config/defaults.ts";
import type { Outcome } from "../checkers/history.ts";
import type { SimulatedMachine } from "../cluster/machine.ts";
import { durableObjectsAmong } from "../cluster/simulated-durable-object.ts";
import { evictDurableObjects } from "../faults/evictions.ts";
import { Faults } from "../faults/faults.ts";
import { ROLLBACK_EVENTS, rollBackDurableObjects } from "../faults/rollbacks.ts";
import { Violation } from "../invariants/violation.ts";
import { Random } from "../random.ts";
import type { WorkloadScenario } from "../scenario.ts";
import type { ScenarioReport } from "../simulate.ts";
import { DATA_MARK, GroupClients } from "./group-clients.ts";
import type { GroupOptions } from "./group-cluster.ts";
import { createGroup } from "./group-cluster.ts";
import type { Registers } from "./registers.ts";
import { REGISTERS } from "./registers.ts";
import { SimulatedMember } from "./simulated-member.ts";
import { SimulatedWorker } from "./simulated-worker.ts";
import { tablesHolding } from "./tables-holding.ts";
import { stepClocks } from "./wrong-clocks.ts";

/**
 * The events that a group's simulation reports. They are counted separately from the events of the same seed's main
 * simulation.
 */
const COUNTED = [
  ...REGISTERS.map(({ name }) => `with ${name}`),
  "founded late",
  "calls answered twice",
  "late repeats",
  "reads of blank members",
  "writes with outcome none",
  "wrong clocks",
  "calls dated anew",
  "result-lost",
  "call-expired",
  "deletions",
  "erased by an alarm",
  "snapshots taken in",
  "leaders",
  "objects: replaced instances",
  "objects: evicted while quiet",
  "objects: evicted while awake",
  ...ROLLBACK_EVENTS,
];

const inGroups = (what: string) => `groups: ${what.replace("objects: ", "")}`;

export const mustOccurInGroups: readonly string[] = COUNTED.map(inGroups);

/** The range for the duration of fault injection, in virtual milliseconds. */
const faultsMs = { low: 8000, high: 16_000 };
const restMs = 5000;
/** The timeout of a write after fault injection has ended. It allows for an election and several attempts. */
const promptMs = 4000;
const maxDeletions = 10;

/**
 * Simulates a Raft group of Durable Objects under fault injection. Clients write to the group and delete it, through
 * Cloudflare Workers with unreliable requests and wrong clocks. After the faults, a write must succeed through each Worker.
 * Finally the group is deleted again, possibly while one member is down, and none of its data may remain. If `scenario` is
 * given, the report has all event counts under their original names.
 */
export async function simulateGroup(
  seed: number,
  options: GroupOptions,
  scenario: (WorkloadScenario & { readonly registers: Registers }) | null = null,
): Promise<ScenarioReport> {
  const random = new Random(seed, "group");
  const registers = scenario?.registers ?? random.pick(REGISTERS);
  const cluster = createGroup(random.fork("cluster"), registers, options);
  const { scheduler, monitor, machines } = cluster;
  const members = durableObjectsAmong(machines).map(
    (durableObject) =>
      new SimulatedMember(durableObject, cluster, registers, random.fork(`member ${durableObject.id}`)),
  );
  const workers = ["W1", "W2"].map((name) => new SimulatedWorker(name, cluster, members, random.fork(name)));
  const clients = new GroupClients(cluster, workers, registers, random.fork("clients"));
  cluster.counts.add(`with ${registers.name}`);
  let violation: Violation | null = null;
  try {
    await runFaults();
    await writeAfterFaults();
    await scenario?.settle();
    await deleteAtLast();
    await rollBackDurableObjects(seed, cluster, (value) => registers.swap(value, value));
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    if (options.watched?.includes(error.invariant) !== false) violation = error;
  }
  const counts = cluster.counts.select(COUNTED, inGroups);
  return {
    seed,
    violation,
    counts: scenario === null ? counts : cluster.counts,
    events: scheduler.events,
    virtualMs: scheduler.now,
  };

  async function runFaults(): Promise<void> {
    const rate = random.pick([0.2, 0.5, 1]);
    const faults = new Faults(cluster, random.fork("faults"), rate);
    const late = random.chance(0.4) ? random.pick(machines) : null;
    late?.crash(true);
    scheduler.after(random.between(0, faultsMs.low), () => {
      if (late !== null && monitor.logs.committedIndex > 1) cluster.counts.add("founded late");
      late?.start();
    });
    faults.start();
    scenario?.start(cluster, faults);
    evictDurableObjects(random.uint32(), cluster, rate);
    const clocks = [...workers, ...machines.map(({ options }) => options)].map(({ clock }) => clock);
    stepClocks(cluster, clocks, random.fork("clocks"));
    void clients.start(random.int(2, 4));
    await run(random.between(faultsMs.low, faultsMs.high));
    faults.end();
    scenario?.endFaults();
    await run(clients.doneAt - scheduler.now);
  }

  /** Checks that a write succeeds through each simulated Cloudflare Worker, even if clocks are still wrong. */
  async function writeAfterFaults(): Promise<void> {
    await run(restMs);
    for (const worker of workers) {
      const outcome = await outcomeOf(clients.write(worker, promptMs));
      if (outcome.type !== "ok")
        monitor.report("liveness", `a write after the faults ends with ${JSON.stringify(outcome)}`);
    }
    const refutation = clients.refute();
    if (refutation !== null) monitor.report("linearizability", refutation);
  }

  async function deleteAtLast(): Promise<void> {
    await run(restMs);
    const away = random.chance(0.5) ? random.pick(machines) : null;
    away?.crash(true);
    for (let tries = 0; (await outcomeOf(clients.delete())).type !== "ok"; tries++) {
      if (tries === maxDeletions) throw new Violation("liveness", "the group is not deleted", scheduler.now);
    }
    await run(restMs);
    for (const member of machines) member.evict();
    const hadData = away !== null && tablesWithData(away).length > 0;
    away?.start();
    // Wait until the leader's alarm has replicated the deletion to a member that was down. Allow extra time, because the
    // alarm fires less often as the leader's last entry gets older.
    await run(FIRST_CATCH_UP_MS + 2 * restMs);
    for (const member of machines) {
      // Crash the member, so that only durable data is checked.
      member.crash(true);
      const tables = tablesWithData(member);
      if (tables.length > 0)
        throw new Violation("deleted-data-is-gone", `${member.id} has data in ${tables}`, scheduler.now);
    }
    if (hadData) cluster.counts.add("erased by an alarm");
  }

  async function outcomeOf(request: Promise<Outcome>): Promise<Outcome> {
    let outcome: Outcome | undefined;
    void request.then((ended) => {
      outcome = ended;
    });
    while (outcome === undefined) await run(100);
    return outcome;
  }

  async function run(ms: number): Promise<void> {
    let isOver = false;
    scheduler.after(ms, () => {
      isOver = true;
    });
    while (!isOver && (await scheduler.step())) if (monitor.violation !== null) throw monitor.violation;
  }
}

function tablesWithData(member: SimulatedMachine): string[] {
  const disk = member.disk.copy();
  const tables = tablesHolding(disk.sql, DATA_MARK);
  disk.close();
  return tables;
}
