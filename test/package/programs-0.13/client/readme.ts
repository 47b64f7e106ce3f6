import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });
const shutdown = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => shutdown.abort());

await client.elect("leaders/task", async ({ lost }) => {
  while (!lost.aborted) {
    console.log("working");
    await sleep(1000, null, { signal: lost });
  }
}, {
  ttlMs: 2000,
  signal: shutdown.signal,
  onRetry: (error) => console.error(`retrying: ${error.message}`),
}).catch((error) => {
  if (!shutdown.signal.aborted) throw error;
});
