import { setTimeout as sleep } from "node:timers/promises";
import type { TestNode } from "../../test/support/process/test-node.ts";
import { until } from "../../test/support/process/until.ts";
import { digestAt, logStartAt, textAt, usedBytesAt } from "../../test/system/compat/support/long-log.ts";
import { quantiles, sum, whole } from "../figures.ts";
import { keyOf } from "../requests.ts";
import type { Goal } from "../results.ts";
import type { BenchHarness } from "./harness.ts";
import { atMost, noted } from "./harness.ts";
import type { TimedPut } from "./puts.ts";
import { FEW_KEYS, putBeside, putMany, putsDuring, putUntil } from "./puts.ts";
import type { Round } from "./rounds.ts";
import { isRoundUnderWay, roundsIn } from "./rounds.ts";

export interface Sizes {
  /** One million at full scale. */
  readonly million: number;
  /** Overwrites in one request. */
  readonly batch: number;
  /** Puts a second while latency is measured. */
  readonly rate: number;
}

/** Far beyond every goal, so that a miss still has its figure. */
const PATIENCE_MS = 5 * 60_000;
/** The clients are connected by then, and V8 has compiled the code for single puts. */
const LOAD_BEFORE_JOIN_MS = 8000;

/** Ten million overwrites of few keys, then kill -9 of all nodes. */
export async function* overwrites(harness: BenchHarness, { million, batch }: Sizes): AsyncGenerator<Goal> {
  const memory: number[][] = [];
  let largest = 0;
  const look = (): void => {
    largest = Math.max(largest, ...harness.storedBytes());
  };
  const timer = setInterval(look, 250);
  try {
    while (memory.length < 10)
      memory.push(await harness.memoryAfter(() => putMany(harness, million, FEW_KEYS, batch)));
  } finally {
    clearInterval(timer);
  }
  yield atMost(
    `largest directory during ${whole(10 * million)} puts, ${batch} a request`,
    largest / 1e6,
    64,
    "MB",
  );
  yield noted(
    "largest memory, tenth by tenth",
    `${memory.map((all) => megabytes(Math.max(...all))).join(", ")} MB`,
  );
  const growth = Math.max(...memory.at(-1)!.map((bytes, at) => bytes / memory[0]![at]! - 1));
  yield atMost("growth of memory since the first tenth", 100 * growth, 20, "%");
  yield costGoal(roundsIn(harness.lines), batch * (await passedCommands(harness)));
  yield atMost("serves again after kill -9 of all", await restart(harness), 3, "s");
}

/** A round of compaction over a million live keys, under steady puts. */
export async function* compacting(harness: BenchHarness, sizes: Sizes): AsyncGenerator<Goal> {
  const { million, rate } = sizes;
  await harness.memoryAfter(() => putMany(harness, million, million, 100));
  // The first round has the new keys among its changes, and V8 compiles the code meanwhile.
  await nextRounds(harness, sizes);
  const { rounds, puts, changes } = await nextRounds(harness, sizes);
  // Too high where a node has made a second round before the last one ended its first.
  yield costGoal(rounds, harness.cluster.nodes.length * changes);
  yield* latencyGoals(`a round over ${whole(million)} keys`, putsDuring(puts, rounds));
  const calm = await putBeside(await harness.port(), rate, () => sleep(3000));
  yield noted(`p99 at the same ${whole(rate)} puts/s afterwards`, `${p99Of(calm).toFixed(1)} ms`);
}

/** Until the nodes have made one more round each: puts at full speed while none is under way, and else at the steady rate. */
async function nextRounds(
  harness: BenchHarness,
  { batch, rate }: Sizes,
): Promise<{ rounds: Round[]; puts: TimedPut[]; changes: number }> {
  const since = Date.now();
  const port = await harness.port();
  const isUnderWay = () => isRoundUnderWay(harness.lines);
  const areDone = () => roundsIn(harness.lines, since).length >= harness.cluster.nodes.length;
  let puts: TimedPut[] = [];
  let fast = 0;
  await harness.memoryAfter(async () => {
    while (!areDone()) {
      fast += await putUntil(port, batch, () => isUnderWay() || areDone());
      puts = puts.concat(
        await putBeside(port, rate, () => until("rounds end", () => !isUnderWay(), PATIENCE_MS)),
      );
    }
  });
  return { rounds: roundsIn(harness.lines, since), puts, changes: fast + puts.length };
}

/** A fourth node joins a million live keys, under steady puts. */
export async function* join(harness: BenchHarness, { million, rate }: Sizes): AsyncGenerator<Goal> {
  await harness.memoryAfter(() => putMany(harness, million, million, 100));
  if ((await passedCommands(harness)) === 0) throw new Error("too few keys for a snapshot: raise --scale");
  const port = await harness.port();
  const joined = sleep(LOAD_BEFORE_JOIN_MS).then(async () => {
    const startedAt = Date.now();
    const node = await harness.add();
    const hasSaid = (text: string) => node.lines.some((line) => line.includes(text));
    const timeOf = (text: string) =>
      until(text, () => (hasSaid(text) || !node.running) && Date.now(), PATIENCE_MS);
    const times = Promise.all([
      timeOf("Reads a snapshot"),
      timeOf("Took in the snapshot"),
      votes(port, node),
    ]);
    await harness.memoryAfter(() => times);
    const [from, to, votesAt] = await times;
    return { node, startedAt, from, to, votesAt };
  });
  const puts = await putBeside(port, rate, () => joined);
  const { node, startedAt, from, to, votesAt } = await joined;
  yield atMost(`a node joins ${whole(million)} keys and votes`, (votesAt - startedAt) / 1000, 60, "s");
  yield* latencyGoals(`the snapshot, at ${whole(rate)} puts/s`, putsDuring(puts, [{ from, to }]));
  await expectKeys([node], await settledDigest(harness));
}

/** The stage runs the first release, which writes a million entries. */
export async function* upgrade(harness: BenchHarness, { million }: Sizes): AsyncGenerator<Goal> {
  await (harness.executeMany?.(million) ?? putMany(harness, million, FEW_KEYS, 1));
  const before = Math.max(...harness.storedBytes());
  const seconds = await restart(harness);
  yield noted(
    `opens ${whole(million)} entries in ${megabytes(before)} MB, and serves`,
    `${seconds.toFixed(1)} s`,
  );
  const digest = await settledDigest(harness);
  const { nodes } = harness.cluster;
  const used = async () => Math.max(...(await Promise.all(nodes.map(({ url }) => usedBytesAt(url)))));
  const isShort = async () => {
    const bytes = await used();
    await sleep(1000);
    return bytes < before / 2 && (await used()) === bytes;
  };
  await harness.memoryAfter(() => until("all logs are shortened", isShort, PATIENCE_MS));
  if ((await passedCommands(harness)) === 0) throw new Error("too few entries to compact: raise --scale");
  await expectKeys(nodes, digest);
  yield atMost("in use after compaction", (await used()) / 1e6, 64, "MB");
  yield noted("largest directory", `${megabytes(Math.max(...harness.storedBytes()))} MB`);
  yield atMost("serves again after kill -9 of all", await restart(harness), 3, "s");
}

/** Resolves with the seconds from the start to the first acknowledged write. Throws when a key has changed. */
async function restart(harness: BenchHarness): Promise<number> {
  const digest = await settledDigest(harness);
  await harness.kill();
  const startedAt = performance.now();
  await harness.start();
  await harness.memoryAfter(() => serves(harness));
  const seconds = (performance.now() - startedAt) / 1000;
  await expectKeys(harness.cluster.nodes, digest);
  return seconds;
}

/** A write that goes through the log and changes no key. */
async function serves({ cluster }: BenchHarness): Promise<void> {
  await cluster.nodes[0]!.insist("DEL absent");
}

async function settledDigest(harness: BenchHarness): Promise<string> {
  await serves(harness);
  return digestAt((await harness.cluster.leader()).url);
}

async function expectKeys(nodes: readonly TestNode[], digest: string): Promise<void> {
  for (const { id, url } of nodes) {
    await until(`${id} has caught up`, () => textAt(`${url}/v1/kv/${keyOf(0)}`));
    if ((await digestAt(url)) !== digest) throw new Error(`the keys of node ${id} differ`);
  }
}

/** Resolves with the time at which the node is a voter. */
async function votes(port: number, node: TestNode): Promise<number> {
  const url = `http://127.0.0.1:${port}/v1/members`;
  const isVoter = async () => {
    const members = JSON.parse(await textAt(url)) as { id: string; role: string }[];
    return members.some(({ id, role }) => id === node.id && role === "voter");
  };
  await until(`${node.id} votes`, () => !node.running || isVoter(), PATIENCE_MS);
  if (!node.running) throw new Error(`node ${node.id} has ended: ${node.lines.at(-1)}`);
  return Date.now();
}

/** The commands that compaction has passed, at all nodes together. */
async function passedCommands({ cluster }: BenchHarness): Promise<number> {
  return sum(await Promise.all(cluster.nodes.map(({ url }) => logStartAt(url))));
}

function costGoal(rounds: readonly Round[], changes: number): Goal {
  if (rounds.length === 0) throw new Error("too few puts for a round of compaction: raise --scale");
  const spentUs = 1000 * sum(rounds.map(({ spentMs }) => spentMs));
  return atMost(`compaction's time for a change, in ${rounds.length} rounds`, spentUs / changes, 3, "µs");
}

function* latencyGoals(during: string, puts: readonly TimedPut[]): Generator<Goal> {
  if (puts.length === 0) throw new Error(`no put was sent during ${during}`);
  yield atMost(`p99 during ${during}`, p99Of(puts), 50, "ms");
  yield atMost(
    `failed, of ${whole(puts.length)} puts`,
    puts.filter(({ hasFailed }) => hasFailed).length,
    0,
    "",
  );
}

function p99Of(puts: readonly TimedPut[]): number {
  const times = puts.map(({ tookMs }) => tookMs);
  return quantiles(times, 0.99)[0]!;
}

function megabytes(bytes: number): string {
  return whole(bytes / 1e6);
}
