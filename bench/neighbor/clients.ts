import { setTimeout as sleep } from "node:timers/promises";
import { MAX_TIMEOUT_MS } from "../../shared/replica/defaults.ts";
import type { Address } from "../compare/discovery/registry.ts";
import { clientOfPackage } from "../systems/clusters.ts";

/** The default TTL of Raft Lite's locks. */
export const TTL_MS = 10_000;
/** etcd's default for `--max-txn-ops`. */
const ETCD_TXN_OPS = 128;

/** The calls of both programs, through a product's Node.js client library. */
export interface NeighborClient {
  get(key: string): Promise<unknown>;
  put(key: string, value: string): Promise<unknown>;
  /** Rejects unless every key was written. */
  putAll(keys: readonly string[], value: string): Promise<void>;
  /** Holds a lock as long as this process lives. */
  hold(key: string, onLost: () => void): Promise<void>;
}

/** `timeoutMs` applies to each get, put, batch or transaction. */
export function openClient({ urls, checkout }: Address, timeoutMs: number): Promise<NeighborClient> {
  return checkout === null ? etcdClient(urls, timeoutMs) : raftLiteClient(checkout, urls, timeoutMs);
}

/** Writes to Raft Lite's first address with plain `fetch`, which limits nothing. A 429 or a 503 is retried within a second. */
export function fetchLoader({ urls }: Address, timeoutMs: number): Pick<NeighborClient, "put" | "putAll"> {
  async function send(method: string, path: string, body: string): Promise<void> {
    for (const end = performance.now() + timeoutMs; ; await sleep(1000 * Math.random())) {
      const timeout = Math.min(MAX_TIMEOUT_MS, timeoutMs);
      const response = await fetch(`${urls[0]}/v1/kv${path}?timeout=${timeout}ms`, { method, body });
      const text = await response.text();
      if (response.ok) return;
      if (![429, 503].includes(response.status) || performance.now() > end) throw new Error(text);
    }
  }
  return {
    put: (key, value) => send("PUT", `/${key}`, value),
    putAll: (keys, value) => send("POST", "", JSON.stringify({ ops: keys.map((put) => ({ put, value })) })),
  };
}

async function raftLiteClient(
  checkout: string,
  urls: readonly string[],
  timeoutMs: number,
): Promise<NeighborClient> {
  const client = await clientOfPackage(checkout, urls);
  return {
    get: (key) => client.get(key, { timeoutMs }),
    put: (key, value) => client.put(key, value, { timeoutMs }),
    async putAll(keys, value) {
      const puts = keys.map((put) => ({ put, value }));
      if (!(await client.batch(puts, { timeoutMs })).ok) throw new Error("a batch was refused");
    },
    async hold(key, onLost) {
      (await client.lock(key)).lost.addEventListener("abort", onLost);
    },
  };
}

async function etcdClient(urls: readonly string[], timeoutMs: number): Promise<NeighborClient> {
  const { Etcd3 } = await import("etcd3");
  const client = new Etcd3({
    hosts: [...urls],
    grpcOptions: { "grpc.enable_http_proxy": 0, "grpc.use_local_subchannel_pool": 1 },
    // A deadline would end the streams that renew the leases.
    defaultCallOptions: ({ isStream }) => (isStream ? {} : { deadline: Date.now() + timeoutMs }),
  });
  return {
    get: (key) => client.get(key).buffer(),
    put: (key, value) => client.put(key).value(value).exec(),
    async putAll(keys, value) {
      // Goes on after a failure, so that failures do not make the load lighter.
      const errors: unknown[] = [];
      for (let at = 0; at < keys.length; at += ETCD_TXN_OPS) {
        const success = keys.slice(at, at + ETCD_TXN_OPS).map((key) => ({
          request_put: { key: Buffer.from(key), value: Buffer.from(value) },
        }));
        await client.kv.txn({ success }).catch((error) => errors.push(error));
      }
      if (errors.length > 0) throw errors[0];
    },
    // etcd3's own lock is also a key with a lease, but does not report its loss.
    async hold(key, onLost) {
      const lease = client.lease(TTL_MS / 1000);
      lease.on("lost", onLost);
      await lease.put(key).value("").exec();
    },
  };
}
