import { Agent } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { call } from "../test/support/process/http.ts";
import type { Sandbox } from "../test/support/process/sandbox.ts";
import { WITH_GROUPS } from "../test/system/edge/support/counted-groups.ts";
import { MiniflareEdge } from "../test/system/edge/support/miniflare-edge.ts";
import { inTurn, median, rangeText, spread, whole } from "./figures.ts";
import type { Table } from "./tables.ts";

/**
 * How much a group under full load slows another. All objects share one thread here, so any load slows all others. The
 * control is a plain object under the same clients, which computes so long that it answers as many requests a second.
 */

const CLIENTS = 16;
const ROUND_MS = 1000;
/** Below the time after which a group goes quiet. */
const PAUSE_MS = 10;
const CALIBRATIONS = 3;

interface Round {
  readonly loadPerSecond: number;
  /** The median of the other group's puts. */
  readonly putMs: number;
}

export async function neighboursTable(
  sandbox: Sandbox,
  rounds: number,
  progress: (line: string) => void,
): Promise<Table> {
  progress("a group beside a loaded group, and beside a loaded plain object");
  const edge = await MiniflareEdge.open(sandbox, {
    entry: "test/worker/support/neighbour-worker.ts",
    otherClasses: { ...WITH_GROUPS.otherClasses, PLAIN: "Plain" },
    isCalm: true,
    wrapsCalls: false,
  });
  const agent = new Agent({ keepAlive: true });
  let puts = 0;
  const put = async (path: string) => {
    const startedAt = performance.now();
    const { status, text } = await call(edge.url + path, { method: "PUT", body: String(puts++), agent });
    if (status !== 200) throw new Error(`PUT ${path} was answered with ${status} ${text}`);
    return performance.now() - startedAt;
  };
  const beside = (path: string | null) =>
    measureRound(() => put("/g/calm/v1/kv/key"), path === null ? null : () => put(path));
  const busy = "/g/busy/v1/kv/key";
  for (let round = 0; round < CALIBRATIONS; round++) await beside(busy);
  let steps = 100_000;
  const calibrate = async () => {
    const ratio = (await beside(`/plain/${steps}`)).loadPerSecond / (await beside(busy)).loadPerSecond;
    // The steps are only a part of a request's time, so the ratio alone would correct too little.
    steps = Math.ceil(steps * ratio ** 1.5);
  };
  for (let round = 0; round < CALIBRATIONS; round++) await calibrate();
  const loads = new Map([
    ["none", null],
    ["another group", busy],
    ["a plain object", `/plain/${steps}`],
  ]);
  const results = await inTurn([...loads.keys()], rounds, (load) => beside(loads.get(load)!));
  agent.destroy();
  await edge.stop();
  return {
    title: `A group's puts while ${CLIENTS} clients load something else; ${rounds} rounds in turn, median (least … greatest)`,
    head: ["load on", "its requests a second", "the group's put, ms"],
    rows: [...results].map(([load, all]) => [
      load,
      rangeText(spread(all.map(({ loadPerSecond }) => loadPerSecond)), whole),
      rangeText(spread(all.map(({ putMs }) => putMs)), (ms) => ms.toFixed(1)),
    ]),
  };
}

async function measureRound(
  put: () => Promise<number>,
  load: (() => Promise<unknown>) | null,
): Promise<Round> {
  const startedAt = performance.now();
  const repeat = async (work: () => Promise<unknown>) => {
    let times = 0;
    for (; performance.now() < startedAt + ROUND_MS; times++) await work();
    return times;
  };
  const times: number[] = [];
  const [, ...counts] = await Promise.all([
    repeat(async () => sleep(PAUSE_MS, times.push(await put()))),
    ...(load === null ? [] : Array.from({ length: CLIENTS }, () => repeat(load))),
  ]);
  const requests = counts.reduce((all, count) => all + count, 0);
  return { loadPerSecond: (1000 * requests) / (performance.now() - startedAt), putMs: median(times) };
}
