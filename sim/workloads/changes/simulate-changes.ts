import type { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import type { Clients } from "../../checkers/history.ts";
import { textWrite } from "../../faults/rollbacks.ts";
import { Random } from "../../random.ts";
import type { WorkloadScenario } from "../../scenario.ts";
import type { ScenarioReport, SimulationOptions } from "../../simulate.ts";
import { simulateScenario } from "../../simulate.ts";
import { dumpKeys } from "../store/clients.ts";
import { compareWithLog, replay } from "../store/compare.ts";
import type { KeyValueOperation } from "../store/node-operation.ts";
import { toNodeOperation } from "../store/node-operation.ts";
import type { WriteStep } from "../store/operation.ts";
import { ReferenceStore } from "../store/reference.ts";
import { PrefixMirror } from "./mirror.ts";

/** The clients delete the prefixes `a/` and `b/`. A mirror's prefix is shorter than those, equal, or longer. */
const PREFIXES = ["", "", "a/", "a/", "b/", "b/", "a/1", "b/1"];
/** At the full rate, a short run seldom has a leader, and the mirrors get few answers. */
const FAULT_RATES = [0.1, 0.2, 0.4];
const SHARE_OF_OBJECTS = 0.3;
const SHARE_OF_MEMBER_CHANGES = 0.3;

/** The events of these runs that are shown, apart from those of the seed's other simulations. */
const COUNTED = [
  "answers with changes",
  "changes from another node",
  "later answers with the whole list",
  "keys deleted in mirrors",
  "steps of shortening a log",
  "snapshots taken in",
];

/** Simulates clients that put and delete keys under all faults, while mirrors follow prefixes by their changes. */
export async function simulateChanges(
  seed: number,
  createStore: () => KeyValueStore,
  given: Pick<SimulationOptions, "trace" | "watched">,
): Promise<ScenarioReport> {
  const random = new Random(seed, "changes");
  const options = {
    ...given,
    // Derive a new seed, so that the faults differ from those of the seed's other clusters.
    seed: random.uint32() >>> 1,
    objects: random.chance(SHARE_OF_OBJECTS),
    memberChanges: random.chance(SHARE_OF_MEMBER_CHANGES),
    faultRate: random.pick(FAULT_RATES),
  };
  const clients = writers(random.int(2, 4));
  const report = await simulateScenario(createStore, clients, options, mirrors(random));
  const counts = report.counts.select(COUNTED, (what) => `changes: ${what}`);
  return { ...report, seed, counts };
}

/** Clients that only write. They have many keys and delete often, so that a missed deletion is not soon hidden by a put. */
function writers(count: number): Clients<KeyValueStore, KeyValueOperation> {
  let values = 0;
  const drawStep = (random: Random): WriteStep => {
    const prefix = random.pick(["a/", "b/"]);
    const key = prefix + random.int(0, 15);
    const luck = random.float();
    if (luck < 0.02) return { type: "delete-under", prefix };
    return luck < 0.4
      ? { type: "delete", key, on: null }
      : { type: "put", key, value: `v${++values}`, on: null };
  };
  return {
    count,
    next(_, random) {
      const steps = Array.from({ length: random.int(1, 3) }, () => drawStep(random));
      return toNodeOperation({ type: "write", form: "batch", atomic: false, steps });
    },
    judge: () => null,
    compare: compareWithLog,
    dump: dumpKeys,
  };
}

/** Runs a mirror of each prefix during the faults. A reference store follows the log, and knows the list at each index. */
function mirrors(random: Random): WorkloadScenario {
  const reference = new ReferenceStore();
  let running: readonly PrefixMirror[] = [];
  return {
    start(cluster) {
      cluster.monitor.log.onCommand = (command) => replay(reference, command);
      running = PREFIXES.map(
        (prefix, at) => new PrefixMirror(prefix, cluster, reference, random.fork(`mirror ${at}`)),
      );
      for (const mirror of running) mirror.start();
    },
    endFaults() {
      for (const mirror of running) mirror.stop();
    },
    settle: async () => {},
    write: textWrite,
  };
}
