import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

const lock = await client.lock("locks/report", { ttlMs: 15_000 });
try {
  console.log(await client.tryLock("locks/report")); // null

  // This write fails if the lock was lost.
  const { ok } = await client.txn(
    [
      { verb: "check-session", key: lock.name, session: lock.session },
      { verb: "set", key: "report", value: "ready" },
    ],
    { signal: lock.lost },
  );
  console.log(ok); // true
} finally {
  await lock.release();
}
console.log(await client.get("locks/report")); // null
