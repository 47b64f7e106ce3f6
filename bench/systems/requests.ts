import { randomBytes } from "node:crypto";
import { ETCD_CALLS } from "./etcd-calls.ts";
import type { GrpcCall } from "./grpc.ts";
import { ZOOKEEPER_CALLS } from "./zookeeper-calls.ts";

/** The clients' requests to each system. */

/** The request format. Consul uses the same format as Raft Lite. */
export type Dialect = "raft-lite" | "etcd" | "zookeeper";

export interface Workload {
  readonly isRead?: boolean;
  readonly putsPerWrite: number;
  /** If true, a write of several puts uses `/v1/txn`, which Consul also supports, instead of Raft Lite's own batch route. */
  readonly isTransaction?: boolean;
  /** The number of keys. Defaults to `KEY_COUNT`. */
  readonly keys?: number;
  /** Defaults to `VALUE_BYTES`. */
  readonly valueBytes?: number;
  /** If set, there is one request for each of these key numbers, instead of a walk through all keys. */
  readonly sample?: readonly number[];
  /** If true, every second request is a read. */
  readonly isMixed?: boolean;
}

export interface Scenario {
  readonly workload: Workload;
  readonly clients: number;
  /** All clients use the leader or one follower, or are spread over all members. */
  readonly at: "leader" | "follower" | "all";
}

export const PUT: Workload = { putsPerWrite: 1 };
export const READ: Workload = { isRead: true, putsPerWrite: 1 };
export const BATCH: Workload = { putsPerWrite: 64 };
/** Consul 1.7 accepts at most 64 operations in a transaction. */
export const TRANSACTION: Workload = { putsPerWrite: 64, isTransaction: true };
export const LARGE_PUT = { putsPerWrite: 1, keys: 100, valueBytes: 100_000 } as const satisfies Workload;

/** The usual number of keys, and the usual size of a value. */
export const KEY_COUNT = 10_000;
export const VALUE_BYTES = 256;

/**
 * A smaller key count. A load uses it if writing all `KEY_COUNT` keys beforehand would be too slow, or would warm the
 * servers up.
 */
export const FEW_KEYS = 640;
export const KEY_FOLDER = "bench";
/** The key that is used for individual writes that are not part of a workload. */
export const ONE_KEY = "key";

/** Returns a workload's HTTP requests, already encoded as bytes. Clients cycle through this list. */
export function httpRequestsOf(workload: Workload): Buffer[] {
  return spelled(workload, workload.isTransaction ? { ...HTTP, batch: transaction } : HTTP);
}

export function etcdCallsOf(workload: Workload): GrpcCall[] {
  return spelled(workload, ETCD_CALLS);
}

export function zooKeeperCallsOf(workload: Workload): Buffer[] {
  return spelled(workload, ZOOKEEPER_CALLS);
}

function spelled<Request>(workload: Workload, spell: Spelling<Request>): Request[] {
  const { isRead, isMixed, sample, putsPerWrite, keys = KEY_COUNT, valueBytes = VALUE_BYTES } = workload;
  // Generate two different values for each key. Clients cycle through these requests, so with one value a repeated put would
  // leave its key unchanged.
  const count = sample?.length ?? Math.ceil((2 * keys) / putsPerWrite);
  const keyAt = (position: number): string => keyOf(sample?.[position] ?? position % keys);
  return Array.from({ length: count }, (_, position) => {
    if (isRead || (isMixed && position % 2 === 0)) return spell.read(keyAt(position));
    const puts = Array.from({ length: putsPerWrite }, (_, at) => ({
      key: keyAt(position * putsPerWrite + at),
      value: randomText(valueBytes),
    }));
    return putsPerWrite === 1 ? spell.put(puts[0]!) : spell.batch(puts);
  });
}

interface Put {
  readonly key: string;
  readonly value: string;
}

interface Spelling<Request> {
  put(put: Put): Request;
  /** Builds an atomic batch of puts. */
  batch(puts: readonly Put[]): Request;
  /** Builds a linearizable read. */
  read(key: string): Request;
}

const HTTP: Spelling<Buffer> = {
  put: ({ key, value }) => request("PUT", `/v1/kv/${key}`, value),
  batch(puts) {
    const ops = puts.map(({ key, value }) => ({ put: key, value }));
    return request("POST", "/v1/kv", JSON.stringify({ atomic: true, ops }));
  },
  // `?consistent` is needed, because otherwise Consul's leader responds without confirming its leadership with a majority.
  read: (key) => request("GET", `/v1/kv/${key}?consistent`, null),
};

function transaction(puts: readonly Put[]): Buffer {
  const operations = puts.map(({ key, value }) => ({ KV: { Verb: "set", Key: key, Value: base64(value) } }));
  return request("PUT", "/v1/txn", JSON.stringify(operations));
}

function request(method: string, path: string, body: string | null): Buffer {
  const length = body === null ? "" : `content-length: ${Buffer.byteLength(body)}\r\n`;
  return Buffer.from(`${method} ${path} HTTP/1.1\r\nhost: 127.0.0.1\r\n${length}\r\n${body ?? ""}`);
}

export function keyOf(number: number): string {
  return `${KEY_FOLDER}/key-${String(number).padStart(5, "0")}`;
}

function base64(text: string): string {
  return Buffer.from(text).toString("base64");
}

/**
 * Returns random base64 text. Such text compresses by at most a quarter, so a system that compresses values gains little
 * advantage.
 */
export function randomText(bytes: number): string {
  return randomBytes(bytes).toString("base64url").slice(0, bytes);
}
