import type { LogEntry } from "../shared/storage/entry.ts";
import { KeyValueStore } from "../shared/store/key-value-store.ts";
import type { ScriptOptions } from "./cluster/scripted-cluster.ts";
import { simulateGray } from "./gray/simulate-gray.ts";
import { simulateGroup } from "./groups/simulate-group.ts";
import type { InvariantName } from "./invariants/violation.ts";
import { simulateObject } from "./objects/simulate-object.ts";
import { Random } from "./random.ts";
import type { ScenarioReport, SimulationOptions } from "./simulate.ts";
import { simulate } from "./simulate.ts";
import { simulateSpace } from "./space/simulate-space.ts";
import { simulateChanges } from "./workloads/changes/simulate-changes.ts";
import { simulateExpiry } from "./workloads/expiry/simulate-expiry.ts";
import { LockClients } from "./workloads/locks/clients.ts";
import { figuresOfLockRun, kindsOfLockRun } from "./workloads/locks/coverage.ts";
import { callsOf, keyValueClients } from "./workloads/store/clients.ts";
import type { HistoryFigures } from "./workloads/store/figures.ts";
import { figuresOf, kindsOf } from "./workloads/store/figures.ts";
import { drawShape } from "./workloads/store/load.ts";

/** The result of one seed. Plain data, because it is sent between processes. */
export interface SeedResult {
  readonly seed: number;
  readonly events: number;
  readonly virtualMs: number;
  readonly counts: readonly (readonly [what: string, times: number])[];
  readonly figures: HistoryFigures;
  /** The seed's failure, or null if all invariants held. */
  readonly failure: {
    /** The violated invariant, or null if the simulator itself failed. */
    readonly invariant: InvariantName | null;
    readonly message: string;
    /** The virtual time of the failure, in milliseconds. */
    readonly at: number;
  } | null;
}

const shareOfMemberChanges = 0.4;
const shareOfObjects = 0.25;
/** The share of the seeds with Durable Objects that also simulate a group. */
const shareOfGroups = 0.6;
/** One in this many seeds also simulates a `defineObject` program, unless the caller sets the option `space` explicitly. */
const seedsPerObjectRun = 5;
/** The same for the simulation of keys that expire. */
const seedsPerExpiryRun = 5;
/** The same for the simulation of mirrors by `client.changes`. */
const seedsPerChangesRun = 10;
/** The same for the simulation of gray failures. */
const seedsPerGrayRun = 10;
/**
 * Runs with locks often lower the fault rate. Each new leader resets all TTLs, and at the full rate few leaders last long
 * enough to expire a session.
 */
const faultRatesWithLocks = [1, 0.4, 0.2, 0.2];

/** The store's limits are small, so that even a short run flushes the table of keys while nodes are crashing. */
const storeLimits = { dirtyKeys: 5, dirtyChanges: 30, keysPerFlush: 1, deletedKeys: 1, trimmedBytes: 0 };
const createStore = (): KeyValueStore => new KeyValueStore(storeLimits);

/**
 * A store that tests the `prepare` hook, with which a state machine spreads slow work over several loop turns before
 * `apply`. It looks up the keys before every prefix deletion. It also reports each entry as not ready at least once, so that
 * other work runs before the entry is applied.
 */
class PreparingStore extends KeyValueStore {
  #prepared = 0;

  constructor(limits: ConstructorParameters<typeof KeyValueStore>[0]) {
    super({ ...limits, prefixesLookedUp: 1 });
  }

  override prepare(entry: LogEntry): boolean {
    const isReady = super.prepare(entry) && this.#prepared === entry.index;
    this.#prepared = entry.index;
    return isReady;
  }
}

interface SeedOptions extends Omit<SimulationOptions, "seed"> {
  /** The clients use sessions, locks and transactions. Default: in every seventh seed. */
  readonly locks?: boolean;
  /** A second cluster is filled to its quota and emptied (space/). Default: in every tenth seed. */
  readonly space?: boolean;
  /** Whether a group is simulated too (groups/). Default: in some of the seeds with Durable Objects. */
  readonly group?: boolean;
}

/** Simulates the key-value store. Never rejects. */
export async function runSeed(seed: number, seedOptions: SeedOptions = {}): Promise<SeedResult> {
  const hasProgram = seedOptions.space === undefined && seed % seedsPerObjectRun === 2;
  const hasExpiry = seedOptions.space === undefined && seed % seedsPerExpiryRun === 0;
  const hasChanges = seedOptions.space === undefined && seed % seedsPerChangesRun === 3;
  const hasGray = seedOptions.space === undefined && seed % seedsPerGrayRun === 4;
  const { space = seed % 10 === 9, group, ...given } = seedOptions;
  const objects = given.recordings === undefined && new Random(seed, "objects").chance(shareOfObjects);
  const options = { objects, ...given };
  const hasGroup = group ?? (options.objects && new Random(seed, "groups").chance(shareOfGroups));
  let result = await runFaults(seed, options);
  const chosen = {
    space,
    group: hasGroup,
    object: hasProgram,
    expiry: hasExpiry,
    changes: hasChanges,
    gray: hasGray,
  };
  for (const name of Object.keys(SCENARIOS) as ScenarioName[]) {
    if (!chosen[name] || result.failure !== null) continue;
    const { counts, failure } = await runScenario(name, seed, options);
    result = { ...result, counts: [...result.counts, ...counts], failure };
  }
  return result;
}

type ScenarioName = "space" | "group" | "object" | "expiry" | "changes" | "gray";

/** The simulations that a seed may add, each on a cluster of its own. */
const SCENARIOS: Record<ScenarioName, typeof simulateSpace> = {
  space: simulateSpace,
  group: simulateGroup,
  object: (seed, { trace, watched }) => simulateObject(seed, { trace, watched }),
  expiry: (seed, { trace, watched }) => simulateExpiry(seed, createStore, { trace, watched }),
  changes: (seed, { trace, watched }) => simulateChanges(seed, createStore, { trace, watched }),
  gray: (seed, { trace, watched }) => simulateGray(seed, { trace, watched }),
};

/** Runs only one of the seed's additional simulations. Its history does not count in the seed's figures. Never rejects. */
export async function runScenario(
  name: ScenarioName,
  seed: number,
  options: ScriptOptions = {},
): Promise<SeedResult> {
  try {
    return resultOf(await SCENARIOS[name](seed, options), [], figuresOf([], 0));
  } catch (error) {
    return noResult(seed, `the simulator failed: ${(error as Error)?.stack ?? error}`);
  }
}

async function runFaults(
  seed: number,
  { locks = seed % 7 === 6, ...more }: SeedOptions,
): Promise<SeedResult> {
  const random = new Random(seed, "clients");
  const Store = seed % 10 === 7 ? PreparingStore : KeyValueStore;
  const createStore = () => new Store(storeLimits);
  const memberChanges = new Random(seed, "members").chance(shareOfMemberChanges);
  const options = { seed, memberChanges, ...more };
  try {
    if (locks) {
      const report = await simulate(createStore, new LockClients(random), {
        faultRate: random.pick(faultRatesWithLocks),
        ...options,
      });
      return resultOf(report, kindsOfLockRun(report), figuresOfLockRun(report));
    }
    const report = await simulate(
      createStore,
      keyValueClients(random.int(4, 12), drawShape(random)),
      options,
    );
    const calls = callsOf(report.history);
    return resultOf(report, kindsOf(calls), figuresOf(calls, report.leaderChanges));
  } catch (error) {
    return noResult(seed, `the simulator failed: ${(error as Error)?.stack ?? error}`);
  }
}

function resultOf(report: ScenarioReport, kinds: readonly string[], figures: HistoryFigures): SeedResult {
  const { seed, violation, counts, events, virtualMs } = report;
  for (const kind of kinds) counts.add(kind);
  const failure = violation && {
    invariant: violation.invariant,
    message: violation.message,
    at: violation.at,
  };
  return { seed, events, virtualMs, figures, counts: counts.entries(), failure };
}

/** Builds a failed result for a seed in which the simulator itself failed. */
export function noResult(seed: number, message: string): SeedResult {
  const failure = { invariant: null, message, at: 0 };
  return { seed, events: 0, virtualMs: 0, figures: figuresOf([], 0), counts: [], failure };
}
