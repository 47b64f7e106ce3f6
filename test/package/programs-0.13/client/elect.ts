import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

const shutdown = new AbortController();
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => shutdown.abort());

try {
  await client.elect(
    "leaders/scheduler",
    async ({ lost }) => {
      // Any program can look up the leader.
      console.log((await client.get("leaders/scheduler"))?.text()); // replica-1
      for await (const { entry } of client.watch("orders/next", { signal: lost })) {
        // Handle the order in `entry`.
      }
    },
    { holder: "replica-1", signal: shutdown.signal },
  );
} catch (error) {
  if (error !== shutdown.signal.reason) throw error;
}
console.log("stopped"); // stopped
