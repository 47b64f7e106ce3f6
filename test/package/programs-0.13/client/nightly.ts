import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

async function sendInvoices(signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  console.log("invoices sent"); // invoices sent
}

function nightly(holder: string, day: string): Promise<void> {
  return client.elect("jobs/nightly/lock", async ({ name, session, lost }) => {
    const done = await client.get("jobs/nightly/done");
    if (done !== null && done.text() >= day) return;
    await sendInvoices(lost);
    const { ok } = await client.txn([
      { verb: "check-session", key: name, session },
      { verb: "set", key: "jobs/nightly/done", value: day },
    ]);
    if (!ok) throw new Error("the lock was lost: another replica will retry");
  }, { holder });
}

// Simulate three replicas' timers firing.
const today = new Date().toISOString().slice(0, 10);
await Promise.all(["a", "b", "c"].map((replica) => nightly(replica, today)));
