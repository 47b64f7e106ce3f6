import { setTimeout as sleep } from "node:timers/promises";
import { call } from "../test/support/process/http.ts";
import type { Sandbox } from "../test/support/process/sandbox.ts";
import { until } from "../test/support/process/until.ts";
import {
  CountedGroups,
  eachAtOnce,
  GROUP_CLASS,
  MEMBERS,
} from "../test/system/edge/support/counted-groups.ts";
import { minus, totalsOf } from "../test/system/edge/support/object-counts.ts";
import type { Usage } from "./edge-bill.ts";
import { billOf, monthOf, OBJECT_GB } from "./edge-bill.ts";
import type { Measured } from "./edge-usage.ts";
import { usageOf } from "./edge-usage.ts";
import { median, sum, whole } from "./figures.ts";
import { WeighedGroups } from "./group-memory.ts";
import type { Table } from "./tables.ts";

/** What groups cost, each figure beside its goal. */

type Row = Table["rows"][number];

const DELAY_MS = 300;
/** A group compacts its log after so many. */
const COMPACTION_PUTS = 1000;
const SAMPLES = 5;
const OLD_KEYS = 100;
const GROUPS = 10_000;
const PUTS_A_DAY = 10;
const ADVISED_KEYS = 10_000;
const KEYS_PER_TRANSACTION = 125;
const RENEW_EVERY_MS = 5000;

export async function groupsTable(
  sandbox: Sandbox,
  quick: boolean,
  progress: (line: string) => void,
): Promise<Table> {
  const rows: Row[] = [];
  const add = (more: readonly Row[]) => {
    for (const one of more) progress(one.join(" | "));
    rows.push(...more);
  };
  const groups = await CountedGroups.open(sandbox);
  // The first requests of a runtime wait for the compiler.
  await groups.put("warm", "value");
  add(await roundTrips(groups));
  add(await wakes(groups, quick ? 1 : 5));
  add(await oldGroup(groups));
  await groups.edge.stop();
  // These three mostly wait, so they run side by side, each in a runtime of its own.
  const waits = [
    steadyPuts(sandbox, quick ? 20 : 100),
    watcher(sandbox, quick ? 5 : 45),
    lock(sandbox, quick ? 2 : 9),
  ];
  add((await Promise.all(waits)).flat());
  add(await memoryAndFounding(sandbox));
  add(await memoryWithKeys(sandbox, quick ? 1000 : ADVISED_KEYS));
  return { title: "Groups", head: ["figure", "measured", "goal"], rows };
}

function row(name: string, measured: number, goal: number | null, digits = 0, unit = ""): Row {
  const text = digits === 0 ? whole(measured) : measured.toFixed(digits);
  return [name, unit + text, goal === null ? "" : `${unit}${goal}${measured > goal ? ": **missed**" : ""}`];
}

/** One request to an evicted group, until the group is quiet again. */
async function wake(groups: CountedGroups, name: string, request: "put" | "read") {
  const before = await groups.evict([name]);
  const startedAt = performance.now();
  await (request === "put" ? groups.put(name, String(startedAt)) : groups.read(name));
  const answerMs = performance.now() - startedAt;
  const usage = usageOf(minus(await groups.quiet(), before), startedAt, 1);
  if (usage.constructions !== MEMBERS.length) throw new Error(`the members of ${name} were not evicted`);
  return { ...usage, answerMs };
}

async function roundTrips(groups: CountedGroups): Promise<Row[]> {
  await groups.edge.delay(DELAY_MS);
  const names = ["far-1", "far-2", "far-3"];
  const trips = async (request: "put" | "read") => {
    const times: number[] = [];
    for (const name of names) times.push((await wake(groups, name, request)).answerMs);
    return median(times) / DELAY_MS;
  };
  const rows = [
    row("round trips of the first write", await trips("put"), 5, 1),
    row("round trips of a put to an evicted group", await trips("put"), 2.5, 1),
    row("round trips of a read of an evicted group", await trips("read"), 2, 1),
  ];
  await groups.edge.delay(0);
  return rows;
}

async function wakes(groups: CountedGroups, times: number): Promise<Row[]> {
  const rows: Row[] = [];
  for (const [request, calls, written] of [
    ["put", 16, 15],
    ["read", 14, 8],
  ] as const) {
    const all: Measured[] = [];
    for (let time = 0; time < times; time++) all.push(await wake(groups, "warm", request));
    const middle = (item: keyof Usage) => median(all.map((one) => one[item]));
    rows.push(
      row(`a ${request} that wakes a group: calls`, middle("objectRequests"), calls),
      row("the same: rows written", middle("rowsWritten"), written),
      row("the same: object-seconds", middle("gbSeconds") / OBJECT_GB, 1, 2),
    );
  }
  return rows;
}

/** A short run has no compaction, and a new group has few rows to read at a wake. So the bill is that of an old group. */
async function oldGroup(groups: CountedGroups): Promise<Row[]> {
  let puts = 0;
  const fill = async (count: number) => {
    const before = await groups.quiet();
    const numbers = Array.from({ length: count }, () => puts++);
    await eachAtOnce(numbers, 16, (number) => groups.put("old", String(number), `key${number % OLD_KEYS}`));
    return usageOf(minus(await groups.quiet(), before), 0, 0).rowsWritten;
  };
  await fill(COMPACTION_PUTS + COMPACTION_PUTS / 10);
  // The log grows between two compactions, and with it the rows that a wake reads.
  const samples: Measured[] = [];
  let rowsWritten = 0;
  for (let sample = 0; sample < SAMPLES; sample++) {
    rowsWritten += await fill(COMPACTION_PUTS / SAMPLES);
    samples.push(await wake(groups, "old", "put"));
  }
  // Each member writes one row for a put's entry.
  const upkeep = rowsWritten / COMPACTION_PUTS - MEMBERS.length;
  const mean = (item: keyof Usage) => sum(samples.map((one) => one[item])) / SAMPLES;
  const put: Usage = {
    workerRequests: 1,
    objectRequests: mean("objectRequests"),
    gbSeconds: mean("gbSeconds"),
    rowsRead: mean("rowsRead"),
    rowsWritten: mean("rowsWritten") + upkeep,
  };
  const { fromZero } = billOf(monthOf(put, 86_400 / (GROUPS * PUTS_A_DAY)));
  return [
    row("rows a put for flushes and compaction", upkeep, null, 1),
    row("a put that wakes an old group: rows written, with these", put.rowsWritten, null, 1),
    row("the same: rows read", put.rowsRead, null),
    row("the same: object-seconds", put.gbSeconds / OBJECT_GB, null, 2),
    row(`${whole(GROUPS)} old groups, each woken by ${PUTS_A_DAY} puts a day, a month`, fromZero, 70, 2, "$"),
  ];
}

async function steadyPuts(sandbox: Sandbox, puts: number): Promise<Row[]> {
  const groups = await CountedGroups.open(sandbox);
  await groups.put("steady", "first");
  const before = await groups.quiet();
  const startedAt = performance.now();
  for (let put = 1; put <= puts; put++) {
    await groups.put("steady", String(put));
    await sleep(Math.max(0, startedAt + 500 * put - performance.now()));
  }
  const { rowsWritten } = usageOf(minus(await groups.quiet(), before), startedAt, puts);
  await groups.edge.stop();
  return [row("rows a put at two puts a second, before any compaction", rowsWritten / puts, 8, 1)];
}

async function watcher(sandbox: Sandbox, seconds: number): Promise<Row[]> {
  const groups = await CountedGroups.open(sandbox);
  await groups.put("watched", "first");
  const socket = new WebSocket(`${groups.urlOf("watched").replace("http", "ws")}/v1/changes`);
  const indexes: number[] = [];
  socket.onmessage = ({ data }) => indexes.push((JSON.parse(String(data)) as { index: number }).index);
  await until("the socket's first message", () => indexes.length > 0);
  const before = await groups.evict(["watched"]);
  const startedAt = performance.now();
  await sleep(1000 * seconds);
  const usage = usageOf(minus(await groups.totals(), before), startedAt, 0);
  const known = indexes.at(-1)!;
  await groups.put("watched", "second");
  await until("the watcher hears of a put after its wait", () => indexes.at(-1)! > known);
  socket.close();
  await groups.edge.stop();
  return [row("a watcher that waits on the socket, a month", dollarsAMonth(usage), 0, 2, "$")];
}

/** A lock is to cost in a group what it costs in the single cluster. */
async function lock(sandbox: Sandbox, renewals: number): Promise<Row[]> {
  const groups = await CountedGroups.open(sandbox);
  const { edge } = groups;
  const hold = async (url: string, className: string) => {
    const { ID } = JSON.parse(await put(`${url}/v1/session/create`, '{"TTL":"15s"}')) as { ID: string };
    if ((await put(`${url}/v1/kv/lock?acquire=${ID}`)).trim() !== "true")
      throw new Error("the lock was refused");
    const before = await totalsOf(edge, className);
    const startedAt = performance.now();
    for (let renewal = 0; renewal < renewals; renewal++) {
      await sleep(RENEW_EVERY_MS);
      await put(`${url}/v1/session/renew/${ID}`);
    }
    return dollarsAMonth(usageOf(minus(await totalsOf(edge, className), before), startedAt, renewals));
  };
  await edge.cluster.leader();
  const [ofGroup, ofCluster] = await Promise.all([
    hold(groups.urlOf("locked"), GROUP_CLASS),
    hold(edge.url, edge.className),
  ]);
  await edge.stop();
  const name = `a held lock, renewed every ${RENEW_EVERY_MS / 1000} s, a month`;
  return [[name, `$${ofGroup.toFixed(2)}`, `as the single cluster: $${ofCluster.toFixed(2)}`]];
}

async function put(url: string, body = ""): Promise<string> {
  const { status, text } = await call(url, { method: "PUT", body });
  if (status !== 200) throw new Error(`PUT ${url} was answered with ${status} ${text}`);
  return text;
}

function dollarsAMonth(usage: Measured): number {
  return billOf(monthOf(usage, usage.seconds)).fromZero;
}

async function memoryAndFounding(sandbox: Sandbox): Promise<Row[]> {
  const weighed = await WeighedGroups.open(sandbox, false);
  const { groups } = weighed;
  const names = Array.from({ length: 12 }, (_, number) => `room-${number}`);
  await eachAtOnce(names, 4, (name) => groups.put(name, "first"));
  const { rowsWritten } = usageOf(await groups.quiet(), 0, 0);
  const memory = await weighed.bytesOfIdleMember(names);
  const sizes = await groups.stopAndWeigh();
  return [
    row("memory of a quiet member with two keys, kB", memory / 1000, 90),
    row("rows written by a founding with its first put", rowsWritten / names.length, null),
    row("storage of a new member, kB", sum(sizes) / sizes.length / 1000, null),
  ];
}

export async function memoryWithKeys(sandbox: Sandbox, keys: number): Promise<Row[]> {
  const weighed = await WeighedGroups.open(sandbox, false);
  const { groups } = weighed;
  const names = ["tenant-1", "tenant-2"];
  const set = () => ({
    KV: { Verb: "set", Key: `users/${crypto.randomUUID()}`, Value: btoa("v".repeat(50)) },
  });
  for (const name of names)
    for (let count = 0; count < keys; count += KEYS_PER_TRANSACTION)
      await put(
        `${groups.urlOf(name)}/v1/txn`,
        JSON.stringify(Array.from({ length: KEYS_PER_TRANSACTION }, set)),
      );
  const memory = await weighed.bytesOfIdleMember(names, async (name) => {
    await groups.put(name, "again");
    await call(`${groups.urlOf(name)}/v1/kv/users/?keys`);
  });
  await groups.edge.stop();
  return [row(`the same with ${whole(keys)} keys, after a put and a list, kB`, memory / 1000, 500)];
}
