import { Agent } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { call, post } from "../../test/support/process/http.ts";
import { load } from "../load.ts";
import { keyOf, PUT, randomText } from "../requests.ts";
import type { BenchHarness } from "./harness.ts";

export const VALUE_BYTES = 200;
export const FEW_KEYS = 100;
const WITHIN_MS = 60 * 60_000;
/** A shorter time has too few puts for a p99. */
const LEAST_WINDOW_MS = 250;
/** A put that finds so many unanswered is not sent, and counts as failed: the cluster does not keep up. */
const MOST_OPEN = 2000;

/** At least `count` puts, to the keys in turn, as fast as the cluster takes them. Throws when one fails. */
export async function putMany(
  harness: BenchHarness,
  count: number,
  keys: number,
  putsPerWrite: number,
): Promise<void> {
  const workload = { ...PUT, putsPerWrite, keys, valueBytes: VALUE_BYTES };
  const clients = putsPerWrite === 1 ? 64 : 8;
  // The requests that are under way at the end are broken off.
  const requests = Math.ceil(count / putsPerWrite) + clients;
  const job = {
    workload,
    ports: [await harness.port()],
    clients,
    requests,
    warmUpMs: 0,
    measureMs: WITHIN_MS,
  };
  const result = await load({ ...job, dialect: "raft-lite" });
  if (result.failure !== null) throw new Error(`${result.failed} writes failed: ${result.failure}`);
  if (result.count < requests) throw new Error(`only ${result.count} of ${requests} writes in an hour`);
}

/** Overwrites few keys until `isOver`. Resolves with the number of puts. */
export async function putUntil(port: number, putsPerWrite: number, isOver: () => boolean): Promise<number> {
  const agent = new Agent({ keepAlive: true });
  const endsAt = Date.now() + WITHIN_MS;
  let count = 0;
  const work = async (): Promise<void> => {
    while (!isOver()) {
      if (Date.now() > endsAt) throw new Error(`${count} puts in an hour were not enough`);
      const value = randomText(VALUE_BYTES);
      const ops = Array.from({ length: putsPerWrite }, () => ({ put: keyOf(count++ % FEW_KEYS), value }));
      const { status, text } = await post(`http://127.0.0.1:${port}/v1/kv`, { atomic: true, ops }, { agent });
      if (status !== 200) throw new Error(`a write failed: ${status} ${text}`);
    }
  };
  try {
    await Promise.all(Array.from({ length: putsPerWrite === 1 ? 64 : 4 }, work));
    return count;
  } finally {
    agent.destroy();
  }
}

export interface TimedPut {
  /** Milliseconds since 1970. */
  readonly dueAt: number;
  /** From then on, so a wait for a connection counts too. */
  readonly tookMs: number;
  readonly hasFailed: boolean;
}

/** Puts at equal distances while `work` runs, whether earlier ones were answered or not. */
export async function putBeside(
  port: number,
  perSecond: number,
  work: () => Promise<unknown>,
): Promise<TimedPut[]> {
  const agent = new Agent({ keepAlive: true, maxSockets: 128, scheduling: "fifo" });
  const now = () => performance.timeOrigin + performance.now();
  let open = 0;
  const put = async (number: number, dueAt: number): Promise<TimedPut> => {
    if (open >= MOST_OPEN) return { dueAt, tookMs: Number.POSITIVE_INFINITY, hasFailed: true };
    open++;
    const url = `http://127.0.0.1:${port}/v1/kv/${keyOf(number % FEW_KEYS)}`;
    const reply = await call(url, { method: "PUT", body: randomText(VALUE_BYTES), agent }).catch(() => null);
    open--;
    return { dueAt, tookMs: now() - dueAt, hasFailed: reply?.status !== 200 };
  };
  const puts: Promise<TimedPut>[] = [];
  let dueAt = now();
  const timer = setInterval(() => {
    for (const end = now(); dueAt <= end; dueAt += 1000 / perSecond) puts.push(put(puts.length, dueAt));
  }, 1);
  try {
    await work();
    await sleep(LEAST_WINDOW_MS);
  } finally {
    clearInterval(timer);
    await Promise.all(puts);
    agent.destroy();
  }
  return Promise.all(puts);
}

/** The puts that were due in one of these times. */
export function putsDuring(
  puts: readonly TimedPut[],
  times: readonly { from: number; to: number }[],
): TimedPut[] {
  return puts.filter(({ dueAt }) =>
    times.some(({ from, to }) => dueAt >= from && dueAt <= Math.max(to, from + LEAST_WINDOW_MS)),
  );
}
