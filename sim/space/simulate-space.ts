import type { Operation } from "../../shared/store/commands/operations.ts";
import type { ScriptOptions } from "../cluster/scripted-cluster.ts";
import { ScriptedCluster } from "../cluster/scripted-cluster.ts";
import { Violation } from "../invariants/violation.ts";
import { Random } from "../random.ts";
import type { ScenarioReport } from "../simulate.ts";

export const mustOccurWithQuota: readonly string[] = [
  "quota: filled",
  "quota: a member caught up by a snapshot",
  "quota: emptied by prefix",
  "quota: emptied key by key",
  "quota: crashes after a deletion",
];

const QUOTA = 3_000_000;
const CYCLES = 2;
const BATCH_BYTES = 40_000;
/**
 * The stopped member restarts when live data fills this fraction of the quota. The fraction is above one half, to test that
 * catching up from a snapshot does not need room for two copies of the data.
 */
const SHARE_AT_RETURN = 0.55;
/** No write may be rejected for lack of space while live data fills less than this fraction of the quota. */
const SHARE_AT_REFUSAL = 0.65;
/** The space that an emptied node may use: its empty tables, its newest entries, and garbage below the compaction threshold. */
const EMPTY_BYTES = QUOTA / 4;
/** Virtual milliseconds without a write, after which deleted data must be gone. */
const FREED_WITHIN_MS = 5000;

/**
 * Tests that disk space follows the live data. Repeatedly fills a cluster to its quota and empties it, with one member down
 * for part of the time, and measures the real sizes of the databases. One small value of each batch is never deleted, to
 * check that it does not keep the whole batch's log entry on disk.
 */
export async function simulateSpace(seed: number, options: ScriptOptions): Promise<ScenarioReport> {
  const random = new Random(seed, "space");
  const cluster = new ScriptedCluster(random, options, { ids: ["A", "B", "C"], quota: QUOTA });
  const { counts, machines, scheduler } = cluster;
  /** The length of the value of each acknowledged key. */
  const live = new Map<string, number>();
  const liveBytes = () => [...live].reduce((sum, [key, length]) => sum + key.length + length, 0);
  let batches = 0;
  let violation: Violation | null = null;
  try {
    await cluster.catchUp();
    for (let cycle = 0; cycle < CYCLES; cycle++) await fillAndEmpty();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    if (options.watched?.includes(error.invariant) !== false) violation = error;
  }
  return { seed, violation, counts, events: scheduler.events, virtualMs: scheduler.now };

  async function fillAndEmpty(): Promise<void> {
    const size = random.pick([1000, 5000, 20_000]);
    const batch = (name: string) =>
      Array.from({ length: BATCH_BYTES / size }, (_, at) => `data/${name}/${at}`);
    while (liveBytes() < SHARE_AT_RETURN * QUOTA) await put(batch(`${batches}`), size, true);
    await cluster.catchUp();

    const away = random.pick(machines);
    const lacks = away.node!.status(0).raft.lastIndex + 1;
    away.crash(false);
    for (let written = 0; written < QUOTA; written += BATCH_BYTES) await put(batch("hot"), size, true);
    const { start } = cluster.leader!.process!.disk.written;
    away.start();
    await cluster.catchUp();
    if (start >= lacks) counts.add("quota: a member caught up by a snapshot");
    compare();

    while (await put(batch(`${batches}`), size, liveBytes() < SHARE_AT_REFUSAL * QUOTA));
    counts.add("quota: filled");
    await deleteData();
    if (random.chance(0.5)) {
      counts.add("quota: crashes after a deletion");
      await cluster.idle(random.between(0, 10));
      random.pick(machines).restart();
    }
    await cluster.catchUp();
    await cluster.idle(FREED_WITHIN_MS);
    compare();
    for (const { id, disk } of machines) {
      const { usedBytes } = disk.storage;
      if (usedBytes <= EMPTY_BYTES) continue;
      throw cluster.violation(
        "space-follows-data",
        `${id} uses ${usedBytes} bytes for ${liveBytes()} of live data`,
      );
    }
  }

  /**
   * Writes `keys` in one batch. Returns false if the batch is rejected for lack of space, which is a violation if `mustFit`
   * is set.
   */
  async function put(keys: readonly string[], size: number, mustFit: boolean): Promise<boolean> {
    const lengths = [...keys.map((key) => [key, size] as const), [`kept/${batches++}`, 3] as const];
    const operations = lengths.map(([key, length]): Operation => {
      return { type: "put", key, value: valueFor(key, length), flags: batches, cas: null };
    });
    const isTaken = await cluster.write(operations);
    if (isTaken) for (const [key, length] of lengths) live.set(key, length);
    else if (mustFit) {
      throw cluster.violation(
        "space-follows-data",
        `refused with ${liveBytes()} bytes of live data in ${QUOTA}`,
      );
    }
    await cluster.idle(random.between(0, 30));
    return isTaken;
  }

  async function deleteData(): Promise<void> {
    const keys = [...live.keys()].filter((key) => key.startsWith("data/"));
    const recurse = random.chance(0.5);
    counts.add(recurse ? "quota: emptied by prefix" : "quota: emptied key by key");
    const operations = (recurse ? ["data/"] : keys).map((key): Operation => {
      return { type: "delete", key, recurse, cas: null };
    });
    if (!(await cluster.write(operations))) throw cluster.violation("liveness", "a deletion is refused");
    for (const key of keys) live.delete(key);
  }

  function compare(): void {
    for (const { id, process } of machines) {
      const rows = [...process!.stateMachine.dump()];
      const wrong = rows.find(
        ({ key, value }) => Buffer.compare(value, valueFor(key, live.get(key) ?? 0)) !== 0,
      );
      if (wrong === undefined && rows.length === live.size) continue;
      const what =
        wrong === undefined ? `${rows.length} of ${live.size} keys` : `a wrong value of ${wrong.key}`;
      throw cluster.violation("values-are-kept", `${id} has ${what}`);
    }
  }
}

/** Returns a value that repeats the reversed key, so that even short values differ. */
function valueFor(key: string, length: number): Uint8Array {
  return Buffer.alloc(length, [...key].reverse().join(""));
}
