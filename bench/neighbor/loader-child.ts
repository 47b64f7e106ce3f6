import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Address } from "../compare/discovery/registry.ts";
import { answerCalls } from "../support/child.ts";
import { randomText } from "../systems/requests.ts";
import type { NeighborClient } from "./clients.ts";
import { fetchLoader, openClient } from "./clients.ts";

/** The program that loads data. */

const TIMEOUT_MS = 300_000;
/** A steady load has the default timeout of Raft Lite's client. */
const STEADY = { timeoutMs: 10_000, seconds: 25, batchSize: 100, keys: 20_000, valueBytes: 100 };
/** Node closes an HTTP/2 session that gets a whole burst as flooded, so etcd's load is spread over several clients. */
const ETCD_CLIENTS = 10;

export interface Target {
  readonly address: Address;
  /** Whether to use plain `fetch` instead of Raft Lite's client. */
  readonly usesFetch: boolean;
}

export interface LoadResult {
  readonly elapsedMs: number;
  readonly calls: number;
  /** The error of each failed call. */
  readonly failures: readonly string[];
}

async function load(
  { address, usesFetch }: Target,
  calls: readonly ((client: Pick<NeighborClient, "put" | "putAll">) => Promise<unknown>)[],
  timeoutMs = TIMEOUT_MS,
): Promise<LoadResult> {
  const length = address.checkout === null ? ETCD_CLIENTS : 1;
  const open = usesFetch && address.checkout !== null ? fetchLoader : openClient;
  const clients = await Promise.all(Array.from({ length }, () => open(address, timeoutMs)));
  await Promise.all(clients.map((client) => client.put("loader", "connected")));
  const failures: string[] = [];
  const startedAt = performance.now();
  await Promise.all(
    calls.map((call, at) => call(clients[at % length]!).catch((error) => failures.push(String(error)))),
  );
  return { elapsedMs: performance.now() - startedAt, calls: calls.length, failures };
}

export const loader = {
  batches(target: Target, count: number, batchSize: number): Promise<LoadResult> {
    const keys = Array.from({ length: count }, () => `users/${randomUUID()}`);
    const batches = Array.from({ length: Math.ceil(count / batchSize) }, (_, at) =>
      keys.slice(at * batchSize, (at + 1) * batchSize),
    );
    return load(
      target,
      batches.map((batch) => (client) => client.putAll(batch, "active")),
    );
  },
  largePuts(target: Target, count: number, bytes: number): Promise<LoadResult> {
    const value = randomText(bytes);
    return load(
      target,
      Array.from({ length: count }, (_, at) => (client) => client.put(`files/${at}`, value)),
    );
  },
  /** Sends batches at a fixed rate, however slowly they are answered. */
  steady(target: Target, perSecond: number): Promise<LoadResult> {
    const value = randomText(STEADY.valueBytes);
    const calls = Array.from({ length: perSecond * STEADY.seconds }, (_, at) => {
      const keyOf = (_: unknown, nth: number) =>
        `users/${(7919 * (at * STEADY.batchSize + nth)) % STEADY.keys}`;
      return async (client: Pick<NeighborClient, "putAll">) => {
        await sleep((1000 * at) / perSecond);
        await client.putAll(Array.from({ length: STEADY.batchSize }, keyOf), value);
      };
    });
    return load(target, calls, STEADY.timeoutMs);
  },
};
answerCalls(loader);
