import { readFlags } from "./flags.ts";
import type { HeavyRequest } from "./heavy-requests.ts";
import { load } from "./load.ts";
import { PUT } from "./requests.ts";
import { markdownHead, markdownRow } from "./tables.ts";

/** For bench/heavy.ts and bench/heavy-edge.ts. */

/** A p99 is taken of so many puts, on both hosts: of a few hundred it would be the time of a single one. */
const PUTS = 2000;
/** The other clients are connected, and their way through the node is compiled, before their puts are measured. */
export const WARM_UP_MS = 2000;
const SHORTEST_MS = 2000;
const LONGEST_MS = 10 * 60_000;

/** Four clients that put through this port. Resolves with the p99 in milliseconds. */
export async function otherPuts(port: number, warmUpMs = 0, onMeasuring?: () => void): Promise<number> {
  const job = { dialect: "raft-lite", workload: PUT, ports: [port], clients: 4 } as const;
  return (await load({ ...job, warmUpMs, requests: PUTS, measureMs: LONGEST_MS }, onMeasuring)).p99Ms;
}

/** Sends the request beside four clients that put. Their puts are measured until it is answered, and for two seconds at least. */
export async function sendBeside(
  port: number,
  send: () => Promise<unknown>,
): Promise<{ readonly tookMs: number; readonly p99Ms: number }> {
  const measuring = Promise.withResolvers<void>();
  const begunAt = performance.now();
  let tookMs = 0;
  const done = measuring.promise.then(async () => {
    const startedAt = performance.now();
    await send();
    tookMs = performance.now() - startedAt;
  });
  let p99Ms = await otherPuts(port, WARM_UP_MS, measuring.resolve);
  const passedMs = () => performance.now() - begunAt - WARM_UP_MS;
  while (passedMs() < (tookMs === 0 ? LONGEST_MS : SHORTEST_MS))
    p99Ms = Math.max(p99Ms, await otherPuts(port));
  await done;
  return { tookMs, p99Ms };
}

interface Measured {
  readonly tookMs: number;
  /** The cells that only one of the two tables has. */
  readonly cells: readonly string[];
  readonly p99Ms: number;
  /** The same before the request. */
  readonly calmMs: number;
  readonly elections: number;
}

/** Measures the requests that the flags choose, and prints a table with a row for each. */
export async function measureAll(
  usage: string,
  requests: readonly HeavyRequest[],
  head: readonly string[],
  measure: (heavy: HeavyRequest, scale: number) => Promise<Measured>,
): Promise<void> {
  const { only, scale } = readFlags(usage, { only: "", scale: 1 });
  console.log(markdownHead(["request", "answered after", ...head, "p99 of other clients' puts", "leader"]));
  for (const heavy of requests.filter(({ name }) => name.includes(only))) {
    const { tookMs, cells, p99Ms, calmMs, elections } = await measure(heavy, scale);
    const p99 = `${p99Ms.toFixed(1)} ms (${calmMs.toFixed(1)} without)`;
    const leader = elections === 0 ? "the same" : `${elections} elections`;
    console.log(markdownRow([heavy.name, `${tookMs.toFixed(0)} ms`, ...cells, p99, leader]));
  }
}
