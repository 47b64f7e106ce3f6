import { once } from "node:events";
import { createClient } from "raft-lite/client/node";
import { startNode } from "raft-lite/node-host";

const [id, port] = process.argv.slice(2);
const peers = ["A=127.0.0.1:9001", "B=127.0.0.1:9002", "C=127.0.0.1:9003"];
const node = await startNode({ id, port: Number(port), peers, dataDir: `replicas/${id}` });
const client = createClient({ nodes: [node.url] });

const shutdown = new AbortController();
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => shutdown.abort());

async function lead({ lost, token }) {
  console.log(`${id} leads with token ${token}`);
  await once(lost, "abort"); // Work until `lost` fires.
}

try {
  await client.elect("leader", lead, { ttlMs: 4_000, lockDelayMs: 0, signal: shutdown.signal });
} catch (error) {
  if (error !== shutdown.signal.reason) throw error;
} finally {
  await node.stop();
}
