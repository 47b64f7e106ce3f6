import type { Client } from "../../../shared/client/client.ts";
import { clientOfPackage } from "../../systems/clusters.ts";

/** What service discovery asks of a product, through its Node.js client library. */
export interface Registry {
  put(key: string, value: string): Promise<unknown>;
  /** Puts up to 128 keys in one request. With `ttlMs` they expire together. */
  putAll(keys: readonly string[], value: string, ttlMs?: number): Promise<void>;
  /** Resolves when the watch is established. `onChange` is called for each later change below the prefix. */
  follow(prefix: string, onChange: () => void): Promise<void>;
  /** Resolves when a watch of the key is established. It stays open as long as this process. */
  watch(key: string): Promise<unknown>;
  /** Resolves with the first or the last keys below the prefix. Their values are read too. */
  page(prefix: string, limit: number, reverse: boolean): Promise<string[]>;
  /** Stores a key that lives as long as this process. */
  register(key: string, value: string, ttlMs: number): Promise<unknown>;
  close?(): void;
}

export interface Address {
  readonly urls: readonly string[];
  /** The package of Raft Lite whose client is used, or null for etcd. */
  readonly checkout: string | null;
}

export async function openRegistry({ urls, checkout }: Address): Promise<Registry> {
  return checkout === null ? etcdRegistry(urls) : raftLiteRegistry(await clientOfPackage(checkout, urls));
}

function raftLiteRegistry(client: Client): Registry {
  return {
    put: (key, value) => client.put(key, value),
    async putAll(keys, value, expireInMs) {
      const { ok } = await client.batch(keys.map((put) => ({ put, value, expireInMs })));
      if (!ok) throw new Error("a batch was refused");
    },
    async follow(prefix, onChange) {
      const changes = client.changes(prefix)[Symbol.asyncIterator]();
      await changes.next();
      // A failure ends the process, and so fails the step that uses it.
      void (async () => {
        while (!(await changes.next()).done) onChange();
      })();
    },
    async watch(key) {
      const states = client.watch(key);
      await states.next();
      void states.next();
    },
    async page(prefix, limit, reverse) {
      const keys: string[] = [];
      for await (const { key } of client.scan(prefix, { limit, reverse })) keys.push(key);
      return keys;
    },
    register: (key, value, ttlMs) => client.register(key, value, { ttlMs }),
  };
}

async function etcdRegistry(urls: readonly string[]): Promise<Registry> {
  const { Etcd3 } = await import("etcd3");
  // Without a pool of its own, all clients of a process would share one connection, which separate instances cannot.
  const grpcOptions = { "grpc.enable_http_proxy": 0, "grpc.use_local_subchannel_pool": 1 };
  const client = new Etcd3({ hosts: [...urls], grpcOptions });
  return {
    put: (key, value) => client.put(key).value(value).exec(),
    async putAll(keys, value, ttlMs) {
      const lease = ttlMs && (await client.leaseClient.leaseGrant({ TTL: ttlMs / 1000 })).ID;
      const success = keys.map((key) => ({
        request_put: { key: Buffer.from(key), value: Buffer.from(value), lease: lease ?? 0 },
      }));
      await client.kv.txn({ success });
    },
    async follow(prefix, onChange) {
      (await client.watch().prefix(prefix).create()).on("data", onChange);
    },
    watch: (key) => client.watch().key(key).create(),
    async page(prefix, limit, reverse) {
      const range = client.getAll().prefix(prefix).limit(limit);
      const { kvs } = await (reverse ? range.sort("Key", "Descend") : range).exec();
      return kvs.map(({ key }) => String(key));
    },
    register: (key, value, ttlMs) =>
      client
        .lease(ttlMs / 1000)
        .put(key)
        .value(value)
        .exec(),
    close: () => client.close(),
  };
}
