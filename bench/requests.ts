import { randomBytes } from "node:crypto";

/** The clients' requests to each system, as the bytes of HTTP requests. */

export type Dialect = "raft-lite" | "etcd";

export interface Workload {
  readonly name: string;
  /** The other requests are writes. */
  readonly readPercent: number;
  readonly putsPerWrite: number;
  /** If not `KEY_COUNT` and `VALUE_BYTES`. */
  readonly keys?: number;
  readonly valueBytes?: number;
}

export interface Scenario {
  readonly workload: Workload;
  readonly clients: number;
  /** All clients use the leader, or are spread over all members. */
  readonly at: "leader" | "all";
}

export const PUT: Workload = { name: "put", readPercent: 0, putsPerWrite: 1 };

/** The number of keys, and the size of every value. */
export const KEY_COUNT = 10_000;
export const VALUE_BYTES = 256;

/** It has no common divisor with the number of keys, so every key is read. */
const READ_STRIDE = 7919;

/** The requests of a workload. Clients send them in turn, again and again. */
export function requestsOf(dialect: Dialect, workload: Workload): Buffer[] {
  const { readPercent, putsPerWrite, keys = KEY_COUNT, valueBytes = VALUE_BYTES } = workload;
  const spell = DIALECTS[dialect];
  // Keys get several values each, so that every put changes its key.
  const count = Math.ceil(Math.max(keys, 2 * KEY_COUNT) / putsPerWrite);
  return Array.from({ length: count }, (_, position) => {
    // Reads are spread among the writes as evenly as whole numbers allow.
    const readsUpTo = (end: number) => Math.floor((end * readPercent) / 100);
    // Not the key of the position: in a mix, that key is never written.
    if (readsUpTo(position + 1) > readsUpTo(position))
      return spell.read(keyOf((position * READ_STRIDE) % keys));
    const puts = Array.from({ length: putsPerWrite }, (_, at) => ({
      key: keyOf((position * putsPerWrite + at) % keys),
      value: randomText(valueBytes),
    }));
    return putsPerWrite === 1 ? spell.put(puts[0]!) : spell.batch(puts);
  });
}

interface Put {
  readonly key: string;
  readonly value: string;
}

interface Spelling {
  put(put: Put): Buffer;
  /** All of them or none. */
  batch(puts: readonly Put[]): Buffer;
  /** Linearizable. */
  read(key: string): Buffer;
}

const DIALECTS: Readonly<Record<Dialect, Spelling>> = {
  "raft-lite": {
    put: ({ key, value }) => request("PUT", `/v1/kv/${key}`, value),
    batch(puts) {
      const ops = puts.map(({ key, value }) => ({ put: key, value }));
      return request("POST", "/v1/kv", JSON.stringify({ atomic: true, ops }));
    },
    read: (key) => request("GET", `/v1/kv/${key}`, null),
  },
  etcd: {
    put: ({ key, value }) => json("/v3/kv/put", { key: base64(key), value: base64(value) }),
    batch(puts) {
      const success = puts.map(({ key, value }) => ({
        requestPut: { key: base64(key), value: base64(value) },
      }));
      return json("/v3/kv/txn", { success });
    },
    read: (key) => json("/v3/kv/range", { key: base64(key) }),
  },
};

function json(path: string, body: unknown): Buffer {
  return request("POST", path, JSON.stringify(body));
}

function request(method: string, path: string, body: string | null): Buffer {
  const length = body === null ? "" : `content-length: ${Buffer.byteLength(body)}\r\n`;
  return Buffer.from(`${method} ${path} HTTP/1.1\r\nhost: 127.0.0.1\r\n${length}\r\n${body ?? ""}`);
}

export function keyOf(number: number): string {
  return `bench/key-${String(number).padStart(5, "0")}`;
}

function base64(text: string): string {
  return Buffer.from(text).toString("base64");
}

/** Text that a system can compress by a quarter at most. */
export function randomText(bytes: number): string {
  return randomBytes(bytes).toString("base64url").slice(0, bytes);
}
