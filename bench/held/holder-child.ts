import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import type { Address } from "../compare/discovery/registry.ts";
import { openRegistry } from "../compare/discovery/registry.ts";
import { answerCalls } from "../support/child.ts";
import { clientOfPackage } from "../systems/clusters.ts";

/** The child process that holds the keys, so that its CPU time and connections are the client's alone. */

export type HeldKind = "locks" | "registrations" | "leases";

const CALLERS = 32;
const TTL_MS = 10_000;
const VALUE = "10.0.0.7:8080";
/** etcd3 opens a stream for each lease, and cannot put thousands on one connection. */
const ETCD_CLIENTS = 10;

const lost: string[] = [];
let [connections, peakConnections] = [0, 0];
subscribe("net.client.socket", (message) => {
  peakConnections = Math.max(peakConnections, ++connections);
  (message as { socket: Socket }).socket.once("close", () => connections--);
});

async function takerOf(address: Address, kind: HeldKind): Promise<(key: string) => Promise<unknown>> {
  if (address.checkout === null) {
    const clients = await Promise.all(Array.from({ length: ETCD_CLIENTS }, () => openRegistry(address)));
    let turn = 0;
    return (key) => clients[turn++ % ETCD_CLIENTS]!.register(key, VALUE, TTL_MS);
  }
  const client = await clientOfPackage(address.checkout, address.urls);
  return async (key) => {
    const signal =
      kind === "locks" ? (await client.lock(key)).lost : (await client.register(key, VALUE)).ended;
    signal.addEventListener("abort", () => lost.push(key));
  };
}

export const holder = {
  async take(address: Address, kind: HeldKind, prefix: string, count: number): Promise<void> {
    const take = await takerOf(address, kind);
    const keys = Array.from({ length: count }, (_, at) => prefix + at).values();
    const callers = Array.from({ length: CALLERS }, async () => {
      for (const key of keys) await take(key).catch(() => lost.push(key));
    });
    await Promise.all(callers);
  },
  /** Blocks the event loop for `sliceMs` at a time, from now on. */
  compute(sliceMs: number): void {
    setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, sliceMs), 1);
  },
  counts: (): { lost: string[]; peakConnections: number } => ({ lost, peakConnections }),
};
answerCalls(holder);
