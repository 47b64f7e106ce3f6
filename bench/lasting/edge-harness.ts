import { globSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { Sandbox } from "../../test/support/process/sandbox.ts";
import { CHECKOUT } from "../../test/support/process/sandbox.ts";
import { until } from "../../test/support/process/until.ts";
import type { Release } from "../../test/system/compat/support/release.ts";
import { PRESENT } from "../../test/system/compat/support/release.ts";
import { EdgeNode } from "../../test/system/edge/support/edge-node.ts";
import { MiniflareEdge } from "../../test/system/edge/support/miniflare-edge.ts";
import { countsOf, total } from "../../test/system/edge/support/object-counts.ts";
import { measureIdle } from "../edge-usage.ts";
import { sum } from "../figures.ts";
import { Isolate } from "../isolate.ts";
import { executeMany, writeCommandsWorker } from "../many-commands.ts";
import type { Goal } from "../results.ts";
import type { BenchHarness } from "./harness.ts";
import { atMost } from "./harness.ts";
import { FEW_KEYS, VALUE_BYTES } from "./puts.ts";

/** Three Durable Objects under Miniflare. Their memory is the peak of the isolate that they share, garbage included. */
export async function openObjects(
  sandbox: Sandbox,
  release: Release,
  idleSeconds: number,
): Promise<BenchHarness> {
  const [inspectorPort] = (await sandbox.ports(1)) as [number];
  const open = (entry: string) =>
    MiniflareEdge.open(sandbox, { entry, isCalm: true, inspectorPort, wrapsCalls: false });
  const folderOf = ({ url }: MiniflareEdge) => sandbox.folder(`edge-${new URL(url).port}`);
  const present = await open(writeWorker(sandbox));
  if (release !== PRESENT) await present.stop();
  let edge = release === PRESENT ? present : await open(writeCommandsWorker(sandbox, release.folder));
  let peak = 0;
  return {
    get cluster() {
      return edge.cluster;
    },
    lines: present.lines,
    port: async () => Number(new URL(edge.url).port),
    executeMany: async (count) =>
      executeMany((await edge.cluster.leader()).url, count, FEW_KEYS, VALUE_BYTES),
    storedBytes() {
      const databases = globSync(join(folderOf(edge), "**/*RaftObject/*.sqlite"));
      return databases.map((file) => sum(globSync(`${file}*`).map((part) => statSync(part).size)));
    },
    async memoryAfter(work) {
      using isolate = await Isolate.attach(inspectorPort);
      const most = await isolate.mostMemory(work);
      peak = Math.max(peak, most);
      return [most];
    },
    kill: () => edge.stop(),
    async start() {
      if (edge !== present) {
        const folder = folderOf(present);
        rmSync(folder, { recursive: true });
        renameSync(folderOf(edge), folder);
        edge = present;
      }
      await edge.start();
    },
    async add() {
      await edge.restart({ RAFT_NODES: "A=do,B=do,C=do,D=do" });
      return new EdgeNode(edge, "D");
    },
    async *limits() {
      yield atMost("peak memory of all objects together", peak / 1e6, 128, "MB");
      yield* idleGoals(edge, idleSeconds);
      yield atMost("largest row", (await largestRow(edge)) / 1e6, 2, "MB");
    },
  };
}

/** The Worker that counts what is billed, with the meter of compaction. Returns its entry. */
function writeWorker(sandbox: Sandbox): string {
  const path = (file: string) => JSON.stringify(join(CHECKOUT, file));
  const file = join(sandbox.directory, "worker.js");
  const lines = [
    // An import without a use would be left out of the bundle: the package declares no side effects.
    `import { meterCompaction } from ${path("bench/compaction-meter.ts")};`,
    "meterCompaction();",
    `export { default, RaftObject } from ${path("test/worker/support/counting-worker.ts")};`,
  ];
  writeFileSync(file, lines.join("\n"));
  return relative(CHECKOUT, file);
}

async function* idleGoals(edge: MiniflareEdge, seconds: number): AsyncGenerator<Goal> {
  await until("no object is awake or has an alarm", async () => {
    const { isAwake, alarmIsPending } = total(await countsOf(edge));
    return isAwake + alarmIsPending === 0;
  });
  const { objectRequests, rowsWritten, gbSeconds } = await measureIdle(edge, seconds);
  yield {
    name: `${seconds} idle seconds afterwards`,
    measured: `${objectRequests} calls, ${rowsWritten} rows, ${gbSeconds} GB-s`,
    wanted: "nothing",
    met: objectRequests + rowsWritten + gbSeconds === 0,
  };
}

/** In bytes, of all tables of all objects. */
async function largestRow(edge: MiniflareEdge): Promise<number> {
  const ownTables = "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB '_*'";
  let largest = 0;
  for (const id of (await countsOf(edge)).keys()) {
    for (const { name: table } of await edge.rows(id, ownTables)) {
      const columns = await edge.rows(id, `PRAGMA table_info("${table}")`);
      const size = columns.map(({ name }) => `ifnull(length(CAST("${name}" AS BLOB)), 0)`).join(" + ");
      const [row] = await edge.rows(id, `SELECT max(${size}) AS bytes FROM "${table}"`);
      largest = Math.max(largest, Number(row?.bytes));
    }
  }
  return largest;
}
