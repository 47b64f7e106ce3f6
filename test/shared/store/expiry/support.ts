import { CLUSTER_VERSION_WITH_EXPIRY } from "../../../../shared/raft/cluster-version.ts";
import type { Expiry } from "../../../../shared/store/commands/operation-rules.ts";
import type { PutOperation } from "../../../../shared/store/commands/operations.ts";
import type { Expiries } from "../../../../shared/store/expiry/expiries.ts";
import type { KeySpaceLimits } from "../../../../shared/store/memory/key-cache.ts";
import { expiriesOf } from "../../../../shared/store/store-kind.ts";
import { Bench, put } from "../support.ts";

/** The time of the first entry. */
export const START = 1_800_000_000_000;

export function expiryBench(limits?: Partial<KeySpaceLimits>): Bench {
  const bench = new Bench(limits).atClusterVersion(CLUSTER_VERSION_WITH_EXPIRY);
  bench.time = START;
  return bench;
}

export function expiring(key: string, expiry: Expiry, options: { cas?: number } = {}): PutOperation {
  return { ...(put(key, "v", options) as PutOperation), expiry };
}

export const hookOf = ({ store }: Pick<Bench, "store">): Expiries => expiriesOf(store)!;

/** Deletes all keys that are due at `time`, as a leader does. Returns the number of entries that this took. */
export function expireAll(bench: Bench, time: number): number {
  let entries = 0;
  for (let turns = 0; (hookOf(bench).nextAt ?? Number.POSITIVE_INFINITY) <= time; turns++) {
    if (turns > 1000) throw new Error("keys stay due");
    const command = hookOf(bench).due(time);
    if (command === null) continue;
    bench.execute(command);
    entries++;
    if (bench.store.isFlushDue) bench.flush();
  }
  return entries;
}

export function hasIndex({ storage }: Bench): boolean {
  return storage.sql.exec("SELECT 1 FROM sqlite_master WHERE name = 'raft_expiries'").toArray().length > 0;
}

export const indexRows = (bench: Bench): number => (hasIndex(bench) ? bench.rows("raft_expiries").length : 0);

/** Does what a compaction for space does first: writes the key table, and sweeps all range tombstones. */
export function sweep(bench: Bench): void {
  bench.flush();
  const steps = bench.store.reclaimer!.release();
  while (!bench.storage.transactionSync(() => steps.next().done));
}
