import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

// Placeholders for your server.
const startServing = async () => console.log("ready"); // ready
const finishRequests = async () => console.log("drained"); // drained

// Register only when the instance is ready.
await startServing();
const me = await client.register("services/api/i-17", "10.0.0.7:8080", {
  ttlMs: 5_000,
  timeoutMs: 60_000,
  onRetry: (error) => console.warn(error.message),
});

// Serve until shutdown or until the registration ends (for example, a successor takes the key).
await new Promise((resolve) => {
  process.once("SIGTERM", resolve).once("SIGINT", resolve);
  me.ended.addEventListener("abort", resolve);
});

// Keep shutting down even if `set` fails, as it does after `ended` fires or during an outage.
await me.set("draining").catch((error) => console.warn(error.message));
await finishRequests();
await me.release();
