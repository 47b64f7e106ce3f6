import { call } from "../test/support/process/http.ts";
import type { Sandbox } from "../test/support/process/sandbox.ts";
import { MiniflareEdge } from "../test/system/edge/support/miniflare-edge.ts";
import { countsOf, evictAll, quietCounts } from "../test/system/edge/support/object-counts.ts";
import { freeTimesADay, OBJECT_GB } from "./edge-bill.ts";
import { EdgeCommands } from "./edge-commands.ts";
import type { Measured } from "./edge-usage.ts";
import { measured } from "./edge-usage.ts";
import { whole } from "./figures.ts";
import type { Table } from "./tables.ts";

/** What one request to a cluster costs when none of its objects is in memory, until all are asleep again. */

const DELAY_MS = 300;
const QUIESCE_AFTER_MS = 150;
const OLD_COMMANDS = 10_000;
/** Twice the longest election timeout, after which a silent member counts as away. */
const ASLEEP_WITHIN_MS = 8000;
const QUIET = { allowsAlarm: true, limitMs: ASLEEP_WITHIN_MS };

/** Those of calls, rows and seconds hold for a cluster with all its members and without delay. */
const TARGETS = {
  put: { roundTrips: 2.5, calls: 16, rowsWritten: 15, objectSeconds: 1 },
  read: { roundTrips: 2, calls: 14, rowsWritten: 8, objectSeconds: 1 },
} as const;

interface Case {
  readonly request: keyof typeof TARGETS;
  /** The leader is reached through the Worker's own choice. */
  readonly at: "leader" | "follower";
  readonly delayMs: number;
  readonly isOneDown?: boolean;
}

interface Wake extends Measured {
  readonly answerMs: number;
  /** False: the cluster could not be evicted, because it did not go to sleep. */
  readonly wasAsleep: boolean;
  /** False: the figures are those of `ASLEEP_WITHIN_MS`. */
  readonly isAsleep: boolean;
}

const CASES: readonly Case[] = [
  { request: "put", at: "leader", delayMs: 0 },
  { request: "read", at: "leader", delayMs: 0 },
  { request: "put", at: "leader", delayMs: DELAY_MS },
  { request: "read", at: "leader", delayMs: DELAY_MS },
  { request: "put", at: "follower", delayMs: DELAY_MS },
  { request: "read", at: "follower", delayMs: DELAY_MS },
];

export async function wakeTables(sandbox: Sandbox, progress: (line: string) => void): Promise<Table[]> {
  const edge = await MiniflareEdge.open(sandbox, {
    entry: "test/worker/support/counting-worker.ts",
    isCalm: true,
    vars: { RAFT_QUIESCE_AFTER: String(QUIESCE_AFTER_MS), RAFT_CHAOS: "1" },
  });
  const rows: Table["rows"][number][] = [];
  const run = async (one: Case) => {
    progress(`${nameOf(one)}, ${one.delayMs} ms between objects`);
    const wake = await measureWake(edge, one);
    rows.push(rowOf(one, wake));
    return wake;
  };
  await (await edge.cluster.leader()).insist("SET key0=first");
  for (const one of CASES) await run(one);

  const down = await edge.cluster.follower();
  await down.kill();
  for (const delayMs of [0, DELAY_MS]) {
    const { isAsleep } = await run({ request: "put", at: "leader", delayMs, isOneDown: true });
    if (!isAsleep) break;
  }
  await down.start();

  progress(`${whole(OLD_COMMANDS)} commands, then a read`);
  const client = new EdgeCommands(edge, 64);
  await client.sendMany(OLD_COMMANDS);
  client.close();
  const old = await measureWake(edge, { request: "read", at: "leader", delayMs: 0 });
  await edge.stop();

  const title = `One request to an evicted cluster until all sleep again, RAFT_QUIESCE_AFTER=${QUIESCE_AFTER_MS} (targets)`;
  const head = [
    "request",
    "delay, ms",
    "round trips",
    "calls",
    "rows read",
    "rows written",
    "object-seconds",
  ];
  return [{ title, head: [...head, "asleep again"], rows }, oldClusterTable(old)];
}

async function measureWake(edge: MiniflareEdge, { request, at, delayMs }: Case): Promise<Wake> {
  // The answers also tell the Worker who leads.
  const leader = await edge.cluster.leader();
  const { url } = at === "leader" ? edge : edge.cluster.others(leader)[0]!;
  const asleep = await evictAll(edge, QUIET).catch(unlessTimedOut);
  const before = asleep ?? (await countsOf(edge));
  await edge.delay(delayMs);
  const startedAt = performance.now();
  const options = request === "put" ? { method: "PUT", body: "value" } : {};
  const { status, text } = await call(`${url}/v1/kv/key0`, options);
  const answerMs = performance.now() - startedAt;
  if (status !== 200) throw new Error(`a ${request} was answered with ${status} ${text}`);
  const quiet = await quietCounts(edge, QUIET).catch(unlessTimedOut);
  const usage = measured(before, quiet ?? (await countsOf(edge)), startedAt, 1);
  await edge.delay(0);
  if (asleep !== null && usage.constructions === 0) throw new Error("the objects were not evicted");
  return { ...usage, answerMs, wasAsleep: asleep !== null, isAsleep: quiet !== null };
}

function unlessTimedOut(error: unknown): null {
  if (error instanceof Error && error.message.startsWith("timed out")) return null;
  throw error;
}

function nameOf({ request, at, isOneDown }: Case): string {
  return `${request} at ${at === "leader" ? "the leader" : "a follower"}${isOneDown ? ", one member down" : ""}`;
}

function rowOf(one: Case, wake: Wake): (string | number)[] {
  const { request, at, delayMs, isOneDown } = one;
  const target = TARGETS[request];
  const hasTargets = at === "leader" && !isOneDown;
  const cost = (figure: string, wanted: number) =>
    hasTargets && delayMs === 0 ? `${figure} (${wanted})` : figure;
  const trips = `${(wake.answerMs / delayMs).toFixed(1)}${hasTargets ? ` (${target.roundTrips})` : ""}`;
  return [
    nameOf(one),
    delayMs,
    delayMs === 0 ? "" : trips,
    cost(whole(wake.objectRequests), target.calls),
    whole(wake.rowsRead),
    cost(whole(wake.rowsWritten), target.rowsWritten),
    cost((wake.gbSeconds / OBJECT_GB).toFixed(2), target.objectSeconds),
    sleepOf(wake),
  ];
}

function sleepOf({ wasAsleep, isAsleep, seconds }: Wake): string {
  return `${isAsleep ? "after" : "NOT after"} ${seconds.toFixed(1)} s${wasAsleep ? "" : "; NOT asleep before"}`;
}

function oldClusterTable(wake: Wake): Table {
  const { times, limitedBy } = freeTimesADay(wake);
  const figures = [wake.objectRequests, wake.rowsRead, wake.rowsWritten, times].map(whole);
  return {
    title: `A read that wakes a cluster after ${whole(OLD_COMMANDS)} commands on 100 keys`,
    head: [
      "calls",
      "rows read",
      "rows written",
      "wakes a day on the free plan",
      "limited by",
      "asleep again",
    ],
    rows: [[...figures, limitedBy, sleepOf(wake)]],
  };
}
