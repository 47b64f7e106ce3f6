import { registerHooks } from "node:module";
import type { Random } from "../../../sim/random.ts";

/**
 * Makes the size constants of the store adjustable, so that a few dozen keys reach the code that normally needs millions.
 * The modules are rewritten as Node loads them, which keeps options and extra work out of the product.
 */

/** The small values of each constant, by the module's path below shared/. */
const SMALL_VALUES: Readonly<Record<string, Readonly<Record<string, readonly number[]>>>> = {
  "replica/snapshots/snapshot": { TOGETHER_BYTES: [300] },
  "storage/log-sweep": { STEP_BYTES: [1, 300] },
  "store/apply/apply-operations": { OPERATIONS_PER_TURN: [3] },
  "store/compaction/deletion-sweep": { ROWS_PER_SEARCH: [1, 2] },
  "store/compaction/needed-entries": {
    MIN_BITS: [32],
    MIN_SUMS: [2],
    MAX_SPARSE_VALUES: [1, 12],
    MAX_CACHED_LOCATIONS: [0, 4],
  },
  "store/compaction/tombstone-gc": { MIN_ROWS: [1, 3], MAX_ROWS: [1, 5], MIN_SHARE: [0] },
  "store/key-space/deletion-lookups": { LOOKUPS_PER_STEP: [1, 2] },
  "store/key-space/expiries": { MAX_KEY_CHARACTERS: [60] },
  "store/key-space/expiry-opening": { ROWS_PER_STEP: [1, 3], SORTED_KEYS: [1, 4] },
  "store/key-space/key-space": {
    MAX_CHECKED_SUBSCRIPTIONS: [0, 1],
    MAX_CACHED_PREFIXES: [1],
    FULL_FLUSH_ROWS: [3, 10],
    FULL_FLUSH_CHANGES: [8, 30],
    MAX_QUIESCED_BODY_BYTES: [0, 200],
  },
  "store/key-space/table-maintenance": {
    PART_PER_FLUSH: [0.01, 1],
    MAX_PART_ROWS: [1, 4],
    LIVE_SHARE: [1, 2],
  },
  "store/lists/key-list": { ROWS_PER_NAME: [1, 2] },
  "store/lists/list-page": { PAGE_VALUE_BYTES: [100, 1000] },
  "store/lists/open-scans": { MAX_KEPT: [3, 20] },
  "store/lists/page-cursors": { MAX_WAITING: [1] },
  "store/lists/read-ahead": {
    MIN_WINDOW_BYTES: [1, 50, 1000],
    COSTLY_FACTOR: [0, 0.1],
    STATE_BYTES: [0, 1],
    PAGE_GROWTH: [2],
  },
  "store/memory/dirty-keys": { SORT_COST: [0, 1], MAX_UNSORTED: [1, 3] },
  "store/memory/dropped-keys": { SEGMENT_IDS: [1, 2, 8], MAX_PREFIX_LENGTH: [1, 3] },
  "store/memory/expiry-index": { DUE_KEYS: [1, 3], MAX_READ_ROWS: [1, 3], MAX_READS: [1, 2] },
  "store/memory/key-cache": { CHANGES_PER_STEP: [1], LONG_ROUND_KEYS: [2, 6] },
  "store/memory/key-index": { FIRST_SLOTS: [4] },
  "store/tables/batch-values": {
    MIN_OTHER_BYTES: [0, 0, 60],
    CLOSE_DISTANCE: [0, 1],
    MAX_CLOSE_FETCHES: [1, 1000],
    MISSES_PER_INDEX: [1, 2],
  },
  "store/tables/change-log": { MAX_REMOVED: [1, 2] },
  "store/tables/change-segment": { SEGMENT_BYTES: [1, 30, 100] },
  "store/tables/entry-values": {
    STATEMENT_BYTES: [1, 300],
    COPIED_BYTES: [0, 30],
    BYTES_PER_TURN: [1, 10_000],
  },
  "store/tables/key-blocks": {
    FIRST_ROWS: [1, 2],
    MAX_ROWS: [2, 3, 6],
    SPAN_ROWS: [1, 2, 7],
    MIN_PACKED_BLOCKS: [1],
    MAX_EMPTY_BLOCKS: [1, 2],
  },
  "store/tables/key-filter": {
    MIN_FIRST_KEYS: [4, 16],
    MIN_LATER_KEYS: [4, 256],
    MAX_SHRUNK_WORDS: [32, 64],
  },
  "store/tables/key-pages": { PAGE_ROWS: [1, 2, 5], RANGES_AT_ONCE: [1, 2] },
  "store/tables/range-tombstones": { DELETIONS_PER_ROW: [1, 2] },
  "store/transactions/transaction-reads": { ROWS_PER_PAGE: [1, 3] },
};

/** These constants become part of SQL statements when their modules load, so all seeds share one value. */
const FIXED_VALUES: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  "storage/log-pages": { PAGE_ROWS: 16 },
  "storage/log-sweep": { STEP_ROWS: 7 },
  "store/tables/entry-values": { SIZES_PER_PAGE: 5 },
};

interface Constant {
  readonly shipped: number;
  value: number;
}

/** The adjustable constants, by `MODULE NAME`. */
const constants = new Map<string, Constant>();

/** Rewrites the source of `module`. Throws if it no longer declares one of its listed constants. */
export function rewrite(module: string, source: string): string {
  let text = source;
  function redeclare(name: string, replacement: string): void {
    const declaration = new RegExp(`(?<=^(?:export )?)const ${name} = (.*);`, "m");
    if (!declaration.test(text))
      throw new Error(
        `shared/${module}.ts has no constant ${name}: update test/verification/store/constants.ts`,
      );
    text = text.replace(declaration, replacement);
  }
  for (const [name, value] of Object.entries(FIXED_VALUES[module] ?? {}))
    redeclare(name, `const ${name} = ${value};`);
  const accessors = Object.keys(SMALL_VALUES[module] ?? {}).map((name) => {
    redeclare(name, `let ${name} = $1;`);
    return `${name}: { shipped: ${name}, get value() { return ${name}; }, set value(to) { ${name} = to; } }`;
  });
  return `${text}\nexport const adjustable = { ${accessors.join()} };`;
}

/** Loads the listed modules in their adjustable form. Call it before anything else imports the store. */
export async function loadAdjustableStore(): Promise<void> {
  const urlOf = (module: string) => new URL(`../../../shared/${module}.ts`, import.meta.url).href;
  const modules = new Map(
    Object.keys({ ...SMALL_VALUES, ...FIXED_VALUES }).map((module) => [urlOf(module), module]),
  );
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context);
      const module = modules.get(url);
      return module === undefined ? loaded : { ...loaded, source: rewrite(module, String(loaded.source)) };
    },
  });
  for (const [url, module] of modules) {
    const { adjustable } = (await import(url)) as { adjustable: Record<string, Constant> };
    for (const [name, constant] of Object.entries(adjustable)) constants.set(`${module} ${name}`, constant);
  }
}

function constantOf(module: string, name: string): Constant {
  const constant = constants.get(`${module} ${name}`);
  if (constant === undefined) throw new Error(`${name} of ${module} is not adjustable`);
  return constant;
}

/** Gives some constants a small value, and the others their shipped value. */
export function drawConstants(random: Random): void {
  const share = random.pick([0.3, 0.6, 0.9]);
  for (const [module, names] of Object.entries(SMALL_VALUES)) {
    for (const [name, values] of Object.entries(names)) {
      const constant = constantOf(module, name);
      constant.value = random.chance(share) ? random.pick(values) : constant.shipped;
    }
  }
  // A new block must not be larger than the size at which blocks split.
  const firstRows = constantOf("store/tables/key-blocks", "FIRST_ROWS");
  firstRows.value = Math.min(firstRows.value, currentValue("store/tables/key-blocks", "MAX_ROWS"));
}

export function currentValue(module: string, name: string): number {
  return constantOf(module, name).value;
}

export function isShrunk(module: string, name: string): boolean {
  const { value, shipped } = constantOf(module, name);
  return value !== shipped;
}
