import { createHash } from "node:crypto";
import type { Cluster } from "../../../support/process/cluster.ts";
import { call } from "../../../support/process/http.ts";
import type { TestNode } from "../../../support/process/test-node.ts";
import { until } from "../../../support/until.ts";

/** A value size at which a few puts trigger log compaction. */
const LARGE_BYTES = 500_000;

/** The body of an answer. Throws unless its status is 200. */
export async function textAt(url: string): Promise<string> {
  const { status, text } = await call(url, { timeoutMs: 120_000 });
  if (status !== 200) throw new Error(`${url}: ${status} ${text}`);
  return text;
}

/** The number of commands that lie before the start of a node's log. */
export async function logStartAt(url: string): Promise<number> {
  return (JSON.parse(await textAt(`${url}/status?log=all`)) as { readonly logStart: number }).logStart;
}

/** The bytes of a node's database that are in use. */
export async function usedBytesAt(url: string): Promise<number> {
  const status = JSON.parse(await textAt(`${url}/status?log=0`)) as { raft: { disk: { used: number } } };
  return status.raft.disk.used;
}

/** A digest of all keys, values and indexes, as this node holds them. */
export async function digestAt(url: string): Promise<string> {
  const { status, body } = await fetch(`${url}/v1/kv/?recurse&stale`);
  if (status !== 200 || body === null) throw new Error(`the keys of ${url}: ${status}`);
  const hash = createHash("sha256");
  await body.pipeTo(new WritableStream({ write: (bytes: Uint8Array) => void hash.update(bytes) }));
  return hash.digest("hex");
}

/** Writes 20 MB over one key, and between these puts small keys that stay. */
export async function writeLongLog(url: string): Promise<void> {
  for (let n = 0; n < 40; n++) {
    const puts = { large: String(n).padEnd(LARGE_BYTES, "x"), [`small/${n}`]: String(n) };
    for (const [key, body] of Object.entries(puts)) {
      const { status, text } = await call(`${url}/v1/kv/${key}`, { method: "PUT", body });
      if (status !== 200) throw new Error(`put of ${key}: ${status} ${text}`);
    }
  }
}

/** Like `Cluster.converged`, but for logs that begin at different entries. */
export async function untilAllApplied(cluster: Cluster<TestNode>): Promise<void> {
  await until("all nodes have applied all entries", async () => {
    const statuses = await cluster.statuses("?log=0");
    const last = Math.max(...statuses.map(({ raft }) => raft.lastIndex));
    return statuses.every(({ leader, raft }) => leader !== null && raft.appliedIndex === last);
  });
}
