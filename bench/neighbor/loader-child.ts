import { randomUUID } from "node:crypto";
import type { Address } from "../compare/discovery/registry.ts";
import { answerCalls } from "../support/child.ts";
import { randomText } from "../systems/requests.ts";
import type { NeighborClient } from "./clients.ts";
import { openClient } from "./clients.ts";

/** The program that loads data. It starts all of its calls at once. */

const TIMEOUT_MS = 300_000;
/** Node closes an HTTP/2 session that gets a whole burst as flooded, so etcd's load is spread over several clients. */
const ETCD_CLIENTS = 10;

export interface LoadResult {
  readonly elapsedMs: number;
  readonly calls: number;
  /** The error of each failed call. */
  readonly failures: readonly string[];
}

async function load(
  address: Address,
  calls: readonly ((client: NeighborClient) => Promise<unknown>)[],
): Promise<LoadResult> {
  const length = address.checkout === null ? ETCD_CLIENTS : 1;
  const clients = await Promise.all(Array.from({ length }, () => openClient(address, TIMEOUT_MS)));
  await Promise.all(clients.map((client) => client.put("loader", "connected")));
  const failures: string[] = [];
  const startedAt = performance.now();
  await Promise.all(
    calls.map((call, at) => call(clients[at % length]!).catch((error) => failures.push(String(error)))),
  );
  return { elapsedMs: performance.now() - startedAt, calls: calls.length, failures };
}

export const loader = {
  batches(address: Address, count: number, batchSize: number): Promise<LoadResult> {
    const keys = Array.from({ length: count }, () => `users/${randomUUID()}`);
    const batches = Array.from({ length: Math.ceil(count / batchSize) }, (_, at) =>
      keys.slice(at * batchSize, (at + 1) * batchSize),
    );
    return load(
      address,
      batches.map((batch) => (client) => client.putAll(batch, "active")),
    );
  },
  largePuts(address: Address, count: number, bytes: number): Promise<LoadResult> {
    const value = randomText(bytes);
    return load(
      address,
      Array.from({ length: count }, (_, at) => (client) => client.put(`files/${at}`, value)),
    );
  },
};
answerCalls(loader);
