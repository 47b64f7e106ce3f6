import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

// Simulate two other processes.
const first = await client.register("services/api/i-17", "10.0.0.7:8080");
const second = await client.register("services/api/i-18", "10.0.0.8:8080");

const instances = new Map();
let backends = [];
for await (const { changed, deleted } of client.changes("services/api/")) {
  for (const key of deleted) instances.delete(key);
  for (const entry of changed) instances.set(entry.key, entry.text());
  const ready = [...instances.values()].filter((value) => value !== "draining");
  if (ready.length > 0) backends = ready;
  console.log(backends.join(" ")); // 10.0.0.7:8080 10.0.0.8:8080, then 10.0.0.8:8080, then 10.0.0.8:8080

  // Demo only: remove the instances, then exit.
  if (ready.length === 2) await first.set("draining");
  else if (ready.length === 1) await second.release();
  else break;
}
await first.release();
