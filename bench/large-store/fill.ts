import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { openRegistry } from "../compare/discovery/registry.ts";
import { addressOf } from "../compare/discovery/site.ts";
import { send } from "../compare/speed.ts";
import type { BenchCluster } from "../systems/clusters.ts";
import { RaftLiteCluster } from "../systems/clusters.ts";
import { keyOf, PUT, randomText } from "../systems/requests.ts";

/** The ways to write a cluster's first `keys` keys. */
export type Fill = (cluster: BenchCluster, keys: number) => Promise<unknown>;

export const VALUE_BYTES = 1000;
const KEYS_PER_BATCH = 100;

export const bySinglePuts: Fill = (cluster, keys) =>
  send(cluster, { ...PUT, valueBytes: VALUE_BYTES, sample: [...Array(keys).keys()] }, 64, keys);

export const byBatches: Fill = async (cluster, keys) => {
  const writer = await openRegistry(addressOf(cluster, await cluster.ready()));
  let next = 0;
  const callers = Array.from({ length: 4 }, async () => {
    while (next < keys) {
      const batch = Array.from({ length: KEYS_PER_BATCH }, () => keyOf(next++));
      await writer.putAll(batch, randomText(VALUE_BYTES));
    }
  });
  await Promise.all(callers).finally(() => writer.close?.());
};

/** etcd has no import, and gets batches. */
export const byImport: Fill = async (cluster, keys) => {
  if (!(cluster instanceof RaftLiteCluster)) return byBatches(cluster, keys);
  const file = join(cluster.directory, "keys.json");
  const rows = Array.from({ length: keys }, (_, at) => ({
    key: keyOf(at),
    flags: 0,
    value: btoa(randomText(VALUE_BYTES)),
  }));
  writeFileSync(file, JSON.stringify(rows));
  const command = ["kv", "import", file, "--url", ...cluster.urls(await cluster.ready())];
  return promisify(execFile)(process.execPath, [join(cluster.checkout, "bin/raft-lite.js"), ...command]);
};
