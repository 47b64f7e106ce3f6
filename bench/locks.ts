import { setImmediate as nextTurn } from "node:timers/promises";
import type { BenchCluster } from "./clusters.ts";
import { inTurn, rangeText, spread, sum, whole } from "./figures.ts";
import type { Table } from "./tables.ts";

/** Contenders that take one lock in a loop and release it at once. Each has a client or a lease of its own, at the leader. */

interface LockSettings {
  readonly rounds: number;
  readonly roundMs: number;
  readonly warmUpMs: number;
  /** Numbers of contenders. */
  readonly sizes: readonly number[];
}

interface LockSample {
  readonly perSecond: number;
  readonly entriesPerTurn: number;
  /** Turns that went to another contender than the same turn of the cycle before. */
  readonly outOfOrder: number;
}

/** So that the first turn of each contender, which sets up its session, is a small part of a round. */
const MIN_TURNS_EACH = 10;

export async function measureLocks(
  all: readonly BenchCluster[],
  { rounds, roundMs, warmUpMs, sizes }: LockSettings,
  progress: (line: string) => void,
): Promise<Table> {
  const clusters = all.filter((cluster) => cluster.lockUser !== undefined);
  for (const cluster of clusters) await contend(cluster, sizes[0]!, cluster.warmsUp ? warmUpMs : 0);
  const rows: string[][] = [];
  for (const size of sizes) {
    for (const [{ name }, own] of await inTurn(clusters, rounds, (one) => contend(one, size, roundMs))) {
      const rate = rangeText(spread(own.map((one) => one.perSecond)), whole);
      const entries = spread(own.map((one) => one.entriesPerTurn)).median.toFixed(2);
      rows.push([String(size), name, rate, entries, whole(sum(own.map((one) => one.outOfOrder)))]);
      progress(`a lock with ${size} contenders: ${name} ${rate} a second`);
    }
  }
  const head = ["contenders", "", "hand-overs a second", "entries a turn", "turns out of order"];
  return { title: "One lock that is released at once", head, rows };
}

/** Throws if two contenders hold the lock together. */
async function contend(cluster: BenchCluster, size: number, roundMs: number): Promise<LockSample> {
  const leader = await cluster.ready();
  const firstIndex = await cluster.lastIndex!(leader);
  const users = await Promise.all(Array.from({ length: size }, () => cluster.lockUser!(leader)));
  const turns: number[] = [];
  let holders = 0;
  const startedAt = performance.now();
  const isOver = () => turns.length >= MIN_TURNS_EACH * size && performance.now() - startedAt >= roundMs;
  await Promise.all(
    users.map(async (user, at) => {
      while (!isOver()) {
        const lock = await user.lock("bench");
        if (++holders > 1) throw new Error(`${cluster.name}: a lock has two holders`);
        turns.push(at);
        await nextTurn();
        holders--;
        await lock.release();
      }
    }),
  );
  const perSecond = (1000 * turns.length) / (performance.now() - startedAt);
  await Promise.all(users.map((user) => user.end?.()));
  const entriesPerTurn = ((await cluster.lastIndex!(leader)) - firstIndex) / turns.length;
  // The order is settled once every contender has had a turn.
  const settled = turns.slice(Math.max(...users.map((_, at) => turns.indexOf(at))));
  const outOfOrder = settled.slice(size).filter((user, at) => user !== settled[at]).length;
  return { perSecond, entriesPerTurn, outOfOrder };
}
