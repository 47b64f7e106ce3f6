import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

const kept = globalThis as { election?: AbortController };
kept.election?.abort();
const { signal } = (kept.election = new AbortController());

client.elect("scheduler", async ({ lost }) => {
  console.log("leading");
  await new Promise((resolve) => lost.addEventListener("abort", resolve));
}, { signal }).catch((error) => {
  if (!signal.aborted) throw error;
});
