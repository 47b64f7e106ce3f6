import { loadavg } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { RaftLiteCluster } from "./clusters.ts";
import { inTurn, median, quantiles, rangeText, spread, whole } from "./figures.ts";
import { readFlags, refuse } from "./flags.ts";
import { cpuUsOf, memoryOf, monotonicMs } from "./process-usage.ts";
import type { Shape } from "./readers.ts";
import { ReaderProcess, waitingAt } from "./readers.ts";
import { PUT } from "./requests.ts";
import { measureOnce } from "./speed.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `npm run bench -- blocking-readers [--readers 5000] [--rounds 7] [--seconds 2] [--puts 500] [--only memory,wake,writes]

What blocking readers cost three nodes with their default settings: the memory of a waiting reader, the time from a put to the
answer that shows it, and writes beside thousands of waiting readers. Every reader is a connection: "ulimit -n" must be above
twice their number.`;

const { readers, rounds, seconds, puts, only } = readFlags(USAGE, {
  readers: 5000,
  rounds: 7,
  seconds: 2,
  puts: 500,
  only: "memory,wake,writes",
});
const parts: Readonly<Record<string, () => Promise<void>>> = { memory, wake, writes };

/** Time for buffers to be freed. */
const SETTLE_MS = 5_000;
/** Long enough that nothing else is under way during a put. */
const BETWEEN_PUTS_MS = 5;
const PUTS_TO_ALL = 30;

process.stderr.write(`load average before: ${loadavg()[0]?.toFixed(1)}\n`);
for (const part of only.split(",")) {
  const run = parts[part] ?? refuse(`--only knows ${Object.keys(parts).join(", ")}, not ${part}`, USAGE);
  await run();
}
process.stderr.write(`load average after: ${loadavg()[0]?.toFixed(1)}\n`);

/** Resident memory of an idle node, before and with readers. Each time a new cluster, because memory is freed late. */
async function memory(): Promise<void> {
  const shapes: Shape[] = ["connections that do not wait", "one key each", "one key", "one prefix each"];
  table("readers", "node before, MiB", "node with them, MiB", "each, KiB");
  for (const shape of shapes) {
    await using cluster = new RaftLiteCluster();
    using process = new ReaderProcess();
    const leader = await cluster.start();
    await sleep(SETTLE_MS);
    const before = memoryOf(cluster.pid(leader)).now;
    await process.open(cluster.port(leader), shape, readers);
    await sleep(SETTLE_MS);
    const after = memoryOf(cluster.pid(leader)).now;
    const mebibytes = [before, after].map((bytes) => (bytes / 2 ** 20).toFixed(1));
    row(`${readers} × ${shape}`, ...mebibytes, ((after - before) / readers / 1024).toFixed(1));
  }
}

/** The time from a put to the answers that show it, and what thousands of answers do to the next put. */
async function wake(): Promise<void> {
  table(
    "waiting for the key",
    "beside them",
    "at",
    "from the put's start p50 / p99 / max, ms",
    "from its acknowledgement, ms",
    "node's CPU per answer, µs",
    "a put right behind, ms",
  );
  for (const role of ["leader", "follower"] as const) {
    for (const [waiting, others] of [
      [1, 0],
      [1, readers],
      [readers, 0],
    ] as const) {
      await using cluster = new RaftLiteCluster();
      const leader = await cluster.start();
      const member = role === "leader" ? leader : (leader + 1) % 3;
      const node = { port: cluster.port(member), pid: cluster.pid(member) };
      const times = await wakeTimes(cluster.port(leader), node, waiting, others);
      // The kernel counts in hundredths of a second: too coarse for one answer.
      const cpu = waiting === 1 ? "" : times.answerUs.toFixed(0);
      const answers = [times.fromStart, times.fromAcknowledgement].map(percentiles);
      row(waiting, others, role, ...answers, cpu, percentiles(times.behind));
    }
  }
}

interface WakeTimes {
  /** Of every answer, in milliseconds. */
  readonly fromStart: number[];
  readonly fromAcknowledgement: number[];
  readonly answerUs: number;
  /** Latency of a put to another key that is sent when the first put was acknowledged. */
  readonly behind: number[];
}

/** Puts through the port `writeTo`, and wakes `waiting` readers at `node`, beside `others` of other keys. */
async function wakeTimes(
  writeTo: number,
  node: { readonly port: number; readonly pid: number },
  waiting: number,
  others: number,
): Promise<WakeTimes> {
  const count = waiting === 1 ? puts : PUTS_TO_ALL;
  using sleepers = new ReaderProcess();
  using woken = new ReaderProcess();
  if (others > 0) await sleepers.open(node.port, "one key each", others);
  await put(writeTo, "readers/one", "-1");
  await woken.open(node.port, "one key", waiting, others);
  const times = { fromStart: [] as number[], fromAcknowledgement: [] as number[], behind: [] as number[] };
  let answersUs = 0;
  for (let number = 0; number < count; number++) {
    const answers = woken.call("expect", waiting);
    await sleep(BETWEEN_PUTS_MS);
    const cpuUs = cpuUsOf(node.pid);
    const startedAt = monotonicMs();
    await put(writeTo, "readers/one", String(number));
    const acknowledgedAt = monotonicMs();
    await put(writeTo, "elsewhere", String(number));
    times.behind.push(monotonicMs() - acknowledgedAt);
    for (const at of await answers) {
      times.fromStart.push(at - startedAt);
      times.fromAcknowledgement.push(at - acknowledgedAt);
    }
    answersUs += cpuUsOf(node.pid) - cpuUs;
    while ((await waitingAt(node.port)) < waiting + others) await sleep(1);
  }
  return { ...times, answerUs: answersUs / times.fromStart.length };
}

async function put(port: number, key: string, value: string): Promise<void> {
  const reply = await fetch(`http://127.0.0.1:${port}/v1/kv/${key}`, { method: "PUT", body: value });
  if ((await reply.text()) !== "true") throw new Error(`a put was not acknowledged: ${reply.status}`);
}

/** Puts at 64 clients, with and without waiting readers at the leader, round by round in turn. */
async function writes(): Promise<void> {
  const shapes: Shape[] = ["one key each", "one key", "one prefix each"];
  table("asleep at the leader", "puts per second, median (min … max)", "p99, ms", "leader's CPU per put, µs");
  await using cluster = new RaftLiteCluster();
  using process = new ReaderProcess();
  const port = cluster.port(await cluster.start());
  const samples = await inTurn([null, ...shapes], rounds, async (shape) => {
    if (shape !== null) await process.open(port, shape, readers);
    const scenario = { workload: PUT, clients: 64, at: "leader" } as const;
    const sample = await measureOnce(cluster, scenario, { roundMs: 1000 * seconds, warmUpMs: 500 });
    await process.closeReaders(port);
    return sample;
  });
  for (const [shape, own] of samples) {
    const rates = rangeText(spread(own.map(({ perSecond }) => perSecond)), whole);
    const p99 = median(own.map(({ p99Ms }) => p99Ms)).toFixed(1);
    const leaderUs = median(own.map((sample) => sample.leaderUs)).toFixed(1);
    row(shape === null ? "no readers" : `${readers} × ${shape}`, rates, p99, leaderUs);
  }
}

function percentiles(times: readonly number[]): string {
  return quantiles(times, 0.5, 0.99, 1)
    .map((time) => time.toFixed(2))
    .join(" / ");
}

function table(...names: readonly string[]): void {
  console.log(`\n${markdownHead(names)}`);
}

function row(...cells: readonly (string | number)[]): void {
  console.log(markdownRow(cells));
}
