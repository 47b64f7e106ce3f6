import type { LogEntry } from "../shared/storage/entry.ts";
import { KeyValueStore } from "../shared/store/key-value-store.ts";
import type { InvariantName } from "./invariants/violation.ts";
import { Random } from "./random.ts";
import type { SimulationOptions } from "./simulate.ts";
import { simulate } from "./simulate.ts";
import { callsOf, keyValueClients } from "./store/clients.ts";
import type { HistoryFigures } from "./store/figures.ts";
import { figuresOf, kindsOf } from "./store/figures.ts";
import { drawShape } from "./store/load.ts";

/** The result of one seed. Plain data, because it is sent between processes. */
export interface SeedResult {
  readonly seed: number;
  readonly events: number;
  readonly virtualMs: number;
  readonly counts: readonly (readonly [what: string, times: number])[];
  readonly figures: HistoryFigures;
  /** null: all invariants held. */
  readonly failure: {
    /** null: the simulator itself failed. */
    readonly invariant: InvariantName | null;
    readonly message: string;
    /** Virtual milliseconds. */
    readonly at: number;
  } | null;
}

const shareOfMemberChanges = 0.4;

/** Small, so that the store writes its table of keys in so short a run, while nodes crash. */
const storeLimits = { dirtyKeys: 5, dirtyChanges: 30, keysPerFlush: 1, deletedKeys: 1 };

/** Looks keys up before any prefix is deleted. Others have their turn before an entry is applied. */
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

/** Simulates the key-value store. Never rejects. */
export async function runSeed(
  seed: number,
  options: Omit<SimulationOptions, "seed"> = {},
): Promise<SeedResult> {
  const random = new Random(seed, "clients");
  const clients = keyValueClients(random.int(4, 12), drawShape(random));
  const Store = seed % 10 === 7 ? PreparingStore : KeyValueStore;
  const memberChanges = new Random(seed, "members").chance(shareOfMemberChanges);
  try {
    const { violation, counts, history, leaderChanges, events, virtualMs } = await simulate(
      () => new Store(storeLimits),
      clients,
      { seed, memberChanges, ...options },
    );
    const calls = callsOf(history);
    for (const kind of kindsOf(calls)) counts.add(kind);
    const figures = figuresOf(calls, leaderChanges);
    const failure = violation && {
      invariant: violation.invariant,
      message: violation.message,
      at: violation.at,
    };
    return { seed, events, virtualMs, figures, counts: counts.entries(), failure };
  } catch (error) {
    return noResult(seed, `the simulator failed: ${(error as Error)?.stack ?? error}`);
  }
}

/** For a seed that gave no result, because the simulator itself failed. */
export function noResult(seed: number, message: string): SeedResult {
  const failure = { invariant: null, message, at: 0 };
  return { seed, events: 0, virtualMs: 0, figures: figuresOf([], 0), counts: [], failure };
}
